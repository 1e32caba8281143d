// Package bundle collects the diagnostics of a cluster into one tar archive for kvctl debug bundle.
//
// A bundle is needed most when the cluster is broken, so a request that fails only adds a line to the
// manifest. A bundle is also meant to be passed on, so it contains no keys, values or secrets (MT5).
// The package never asks for data, users or logs, and every response passes through redact.
//
// # Invariants
//
//   - MT5: a debug bundle contains no keys, values or secrets.
package bundle
