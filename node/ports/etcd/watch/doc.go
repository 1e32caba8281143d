// Package watch is etcd's Watch service. docs/design/namespaces.md has the design.
//
// A node has one feed for each namespace that has watchers there. The feed follows the key of the namespace
// with an ordinary watch, which works on any node and outlasts splits, moves and elections. If a change
// holds exactly the next revision, the feed takes the events from it. Otherwise, and for previous values, it
// reads the log of events. It also reads when the ordinary watch starts again, every second while that is
// interrupted, and rarely while it is idle, so nothing depends on a notification.
//
// A subscriber is one stream or one call of [Server.Events]. Each of its watchers is either attached to the
// feed, which queues its events, or behind, and then reads the log by itself. A watcher falls behind when
// the queue of its subscriber is full, and attaches itself again when it has reached the present.
//
// # Invariants
//
//   - EW1 A watcher gets each event from its first revision on once and in order, in whole revisions, until
//     it is canceled.
//   - EW2 Progress follows all events up to its revision, and is never below a revision that the stream has
//     reported before. The answer to a request covers every write that was acknowledged before it.
//   - EW3 A watcher without a start revision begins between its request and the response.
//   - EW4 A compaction does not cancel an attached watcher, unless the feed has missed a change.
//   - EW5 The removal or replacement of a namespace cancels its watchers, and a node that cannot read it
//     ends their streams.
//   - EW6 A feed never waits for a client, and all queues are bounded and charged to client memory.
//
// # Goroutines and locks
//
// A feed has two goroutines. A stream has two beside its handler, because only the return of the handler
// interrupts a Send or a Recv. [Server.Wait] waits for them all. The lock of a feed also guards the queues of
// its subscribers, and is never held together with that of the server.
package watch
