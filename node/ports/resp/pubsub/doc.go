// Package pubsub delivers the messages of Redis clients to subscribers on all nodes, without Raft.
// docs/design/ports.md has the design and its costs.
//
// Each node has a [Broker], and each pair of brokers has one ordered stream, a link. A broker announces
// how many subscribers it has for each topic, so every node can count receivers by itself and sends a
// message only where it is wanted. A [Session] is the part of one connection. Permissions and the wire
// format are left to package resp.
//
// # Invariants
//
//   - PS1 When [Session.Flush] returns, every linked node knows the session's subscriptions, and has
//     queued the session's messages for its subscribers.
//   - PS2 A subscription receives the messages of a publisher in order and at most once.
//   - PS3 A subscriber that may have missed a message is dropped before it gets a later one from the same
//     node: when its queue is full, when its node has lost most peers, and when a link is established with
//     a node that has published to one of its topics in the meantime.
//   - PS4 Transactions and scripts publish once, and only after they have committed. Package command
//     provides this.
//
// # Goroutines and locks
//
// A broker has no goroutines until it or a peer is first used. It then has one that follows the membership,
// one per peer that connects, and two per link. [Broker.Close] waits for them. The broker's mutex is taken
// before that of a link or a session.
package pubsub
