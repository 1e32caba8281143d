// Package operator tests kvctl as a careless operator uses it during a network partition.
//
// Each scenario starts a cluster in virtual time, partitions it fully, partially or in one
// direction, and keeps writing. No node or disk fails, so no command may lose a write. The operator
// reaches all nodes or a bare majority, and runs the real command code in two ways:
//
//  1. It runs every command that a hint of kvctl cluster status names, with --yes, and ignores the
//     conditions that the hint states. This tests the status.
//  2. It runs the destructive commands that the view of a single node suggests. This tests the check
//     of their premises. It skips those whose lost nodes are all out of its own reach, because no
//     check can tell such a node from a machine that is switched off.
//
// The network then heals, and every acknowledged write must be readable. Where a firewall refuses
// connections, the operator reaches all nodes, since the others would look stopped.
//
//	make operator N=200 SEED=1
//
// In other scenarios a majority fails, and the operator repairs the shards with loss and then brings
// the nodes back. The hints must lead to exports that restore every acknowledged write.
//
// The maintenance commands are tested here too, because they also need kvctl and a cluster in virtual time.
// For the same reason, runbooks_test.go follows the runbooks here, and compares the output that they show.
package operator
