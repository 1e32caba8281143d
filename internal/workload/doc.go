// Package workload generates the load of the benchmarks: which key, which
// operation, which value and, at a fixed rate, when. kvctl bench and tests/peers
// share it, so that their figures describe the same load.
//
// It sends nothing and measures nothing. The same seed gives the same operations.
//
// Keys and Schedule are safe for concurrent use. A Generator belongs to one
// goroutine. The package starts no goroutines.
package workload
