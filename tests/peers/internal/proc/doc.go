// Package proc reads what Linux counts about other processes: CPU time and memory.
// Nothing has to be built into the processes, so all systems are measured alike.
package proc
