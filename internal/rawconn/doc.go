// Package rawconn reads and writes TCP sockets without entering the Go scheduler's system call path.
//
// Go's sockets never block, yet package net announces each read and write to the scheduler as a call
// that might. That wakes the runtime's monitor thread, which hands the processor to another thread
// whenever a call lasts longer than 20 µs, as a write that delivers to a local process often does.
// With one small message per call, this costs about a tenth of the throughput (docs/design/replication.md).
//
// Waiting for a socket, deadlines and closing remain the job of package net, through
// syscall.RawConn. Outside Linux, and under the race detector, connections are left as they are.
package rawconn
