// Package watchdog restores progress where Raft would take long or never recover. It restarts
// replicas that are stuck without a visible reason or moves their leadership, and it starts elections
// early when a leader's process has exited and on time when it is silent. It also finds out whether
// this node is cut off from the others. Stalled disks are left to package diskhealth.
package watchdog
