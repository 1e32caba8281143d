// Package linkhealth rates a node's link to a peer by its recent failures and round trips (docs/design/failures.md).
//
// The transport keeps one [Record] for each peer, and tells it what happens on the control stream. In
// return, [Record.Tick] asks for pings and echo tests. Leadership, forwarding, repair, the probes, the
// status and the metrics all read the resulting [Health]. It is only a hint: it affects who leads and
// who is asked, but never what is committed or read.
//
// # Invariants
//
//   - LH1 A link that keeps failing, or that drops large packets, counts as broken even while it is
//     connected. A single failure and the restarts of a peer leave no such trace.
//   - LH2 Distance, occasional loss and the pauses of either process do not make a link slow or unstable.
//   - LH3 A link whose responses arrive on time costs no additional messages.
//
// The package has no goroutines, does no I/O and reads no clock. Its locks are leaves.
package linkhealth
