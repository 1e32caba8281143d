// Package cgroup gives a process a CPU quota by moving it into a new control
// group, of version 1 or 2. It changes the settings of no existing group.
package cgroup
