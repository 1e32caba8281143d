// Package catchup decides whether a replica is close enough to its leader to take the place of
// another member in the quorum.
//
// The distance is measured in time, because a number of entries means nothing without their size
// and the write rate: under heavy load, a healthy follower is always many entries behind. Every
// heartbeat carries the leader's commit index. A [Tracker] takes one such index as its goal, and
// the next one when the replica has applied that. A replica is caught up once it reaches a goal
// quickly. It stays so until a goal takes much longer or the heartbeats stop, so that a replica
// near the limit does not alternate between the two states.
//
// Time alone is not enough after a snapshot. The leader keeps the log that follows the snapshot for
// the replica, but the other members do not. If the leader stopped while the replica still needed
// that part, the next leader would have to send another snapshot. A replica is therefore not caught
// up before it lacks only entries that every member retains.
//
// The result is advice for operators. No read, write or election depends on it.
package catchup
