// Package bulk lets bulk work, such as a restore or an import, yield to other clients (ADR 0095).
//
// Each node records in an [Activity] when it serves requests, leaving out those with the [Header].
// A [Pacer] turns that into pauses between the writes of the bulk work.
package bulk
