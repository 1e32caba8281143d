// Package spread decides which replica serves a linearizable get while its leader is busy (docs/design/reads.md).
//
// Every frame of a node says whether the node is busy, and at what rate it gets requests of its own.
// A follower is a candidate if that rate is less than half of its busy leader's. Nodes that are equally
// loaded therefore keep their gets, which is cheapest.
//
// The leader and the candidates get shares in inverse proportion to their response times. That keeps
// about the same number of gets waiting at each, whatever its speed. A follower that is much slower than
// the leader, or keeps refusing, is left out for a while.
//
// The scans of one shard follow the same rules, with a [Node] of their own.
package spread
