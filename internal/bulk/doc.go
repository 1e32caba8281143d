// Package bulk lets bulk work, such as a restore or an import, yield to other clients (ADR 0095).
//
// Each node records in an [Activity] when it serves requests, leaving out those with the [Header].
// Its [Budget] gives each kind of background work a share of the time (ADR 0103), and a [Pacer] turns that
// into pauses.
package bulk
