// Package httpapi serves the HTTP API, which docs/develop/http.md and openapi.yaml describe. It only
// translates: package executor authenticates, authorizes and runs the requests, and package rangeread
// makes the pages of scans and the streams of watches.
//
// It speaks HTTP/1.1 only, so the listener's limit on connections also bounds the requests.
//
// # Invariants
//
//   - H1 A request that a browser sent for another origin, or under a host name that is not allowed,
//     reaches no route. The exception is an origin that the operator has allowed. Its pages reach the
//     API but not the console, and never act with the browser's certificate.
//   - H2 No response can be rendered, embedded by another origin, or cached.
//   - H3 The path is never cleaned or redirected, so every key has an address.
//   - H4 A parameter, condition or body that a route does not use is refused, never ignored.
//   - H5 An error says "not-applied" only if this request has had no effect and will have none. With an
//     Idempotency-Key, no earlier request with that key is known to be applied or in progress either.
//   - H6 Bodies, pages and events are charged to the node's client memory while a client can delay
//     them, and a client that stalls is disconnected.
//   - H7 A range delete with a missing or empty bound is refused, unless it says all=true and has no
//     empty parameter.
//
// # Goroutines and locks
//
// Shutdown waits for the accept loop and the goroutine of every connection. The handler of a watch
// has one more goroutine, which it waits for. There are no locks.
package httpapi
