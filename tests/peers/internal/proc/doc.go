// Package proc reads what Linux counts about other processes: CPU time, system
// calls, context switches, memory and the TCP segments that they send each other.
// Nothing has to be built into the processes, so all systems are measured alike.
package proc
