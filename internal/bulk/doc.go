// Package bulk makes a node's background work yield to its clients (docs/design/overload.md).
//
// Each node records in an [Activity] when it serves requests, leaving out those with the [Header]. From
// that, its [Budget] computes one pressure, and tells each kind of [Work] what it may take. Work follows
// that with a [Pacer] if it sends requests or reads in batches, and with a [Job] if it only computes.
package bulk
