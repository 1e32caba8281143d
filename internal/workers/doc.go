// Package workers reuses goroutines for short tasks with deep calls. A new goroutine would copy its
// stack several times while that grows.
package workers
