// Package clockcheck finds out whether this node's wall clock differs from those of a majority of the
// members. The result is only reported, in the status, a metric and the log. No decision depends on it.
//
// Each node checks its own clock, so every node's status names the same ones. A node asks one peer at a
// time, and all of them only after a disagreement. A reading counts only for the difference that its
// round trip cannot explain, so slow links and pauses can hide an error but never invent one.
//
// [Checker.Run] is the only goroutine. There are no locks.
package clockcheck
