// Package userlimit measures and limits what each user takes of one node, on all ports together.
// docs/design/users.md has the reasons for its rules.
//
// A port wraps each connection in a [Conn], and logs it in once it knows who is calling. That yields
// the [User], which the port asks before it serves a request. A [Refusal] says how long the port
// should hold it back, which slows down a client that ignores the retry time.
//
// # Invariants
//
//   - UL1 A request is counted once, by the node to which its client is connected, and a rate limit
//     refuses it only before any part of it has run.
//   - UL2 No request is too large for a rate limit. It is admitted while the user has any credit, and
//     later requests wait until the debt is paid.
//   - UL3 A rate limit never refuses a keep-alive, and cache lease messages never wait behind refusals.
//     Requests that only renew a TTL have an allowance that other requests cannot use up.
//   - UL4 New limits apply to connections that are already open.
//   - UL7 A request also pays for what it writes beyond its own size, and a script for its time (docs/design/users.md).
//   - UL8 Users take turns to run scripts, and a wait for a turn never counts as running. See package script.
//
// # Goroutines and locks
//
// [Registry.Run] samples the rates, and a refused connection has a timer. Registry.mu is taken when a
// connection logs in or closes, and is held while Port.Crowded runs. Requests use only atomic operations.
// Scans and watches under a bandwidth limit take User.pacing, with no other lock.
package userlimit
