// Package boottime tells a cache hit the time since boot without a system call.
//
// Leases and ages are measured on the boot clock, which keeps running while the machine is suspended
// (rule R4). On Linux, Go must enter the kernel to read it, but not to read the wall clock and the
// monotonic clock. The kernel adds the time of a suspend to the wall clock and the boot clock in one
// step. So while the wall clock and the monotonic clock have advanced equally since an earlier reading
// of the boot clock, that has advanced by as much.
//
// One assumption remains: the wall clock is not set back by just the length of a suspend between two
// readings. Even that would hide the suspend only until the next call of the kernel.
package boottime
