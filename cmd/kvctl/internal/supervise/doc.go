// Package supervise runs a command, and every process that it starts, for no longer than a lease.
//
// [Run] starts a second copy of this program, the supervisor, which starts the command. Run sends it
// each new deadline of the lease through a pipe. The supervisor needs nothing else to stop the
// command in time, so it also does so when the first process has been killed or suspended. It reports
// back once all the command's processes have exited, unless the [Policy] leaves them running.
//
// On Linux the supervisor adopts orphans, so it finds even a process that has become a daemon. On
// Windows a job object does the same. On macOS it finds only the processes that are still its
// descendants or in its process group.
package supervise
