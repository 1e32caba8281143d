// Package bench implements kvctl bench. The load generator is in cmd/kvctl/internal/bench.
package bench
