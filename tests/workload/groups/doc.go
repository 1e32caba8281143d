// Package groups is a workload for consumer groups, which runs in the simulator and on real clusters.
//
// Workers add unique entries to two streams in different slots, take them in every way that a group has, and
// acknowledge them. Some forget what they have taken, or close their connection during a command. A ledger
// checks each reply, and at the end that every entry was handled (CG1).
package groups
