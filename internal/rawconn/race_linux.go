//go:build race

package rawconn

// The race detector orders a read after the write that it receives only in package syscall's
// ordinary calls, and would report false races between a client and a server in one process.
const raceDetector = true
