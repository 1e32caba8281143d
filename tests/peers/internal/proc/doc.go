// Package proc reads what Linux counts about other processes: CPU time, memory and writes.
// Nothing has to be built into the processes, so all systems are measured alike.
// It also pauses and resumes processes.
package proc
