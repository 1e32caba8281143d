// Package restoresteps hands the steps of a shared restore to the processes that carry it out (ADR 0124).
//
// The leader of the system shard keeps one record, which belongs to one version of the restore mark. A step
// is either a part of the slots or the last step, which follows all parts. Package cluster/sharedrestore is
// the other end.
//
// Invariants:
//
//   - BK8: a restore has one plan, which never changes.
//   - BK9: a step is claimed again, and an abandoned restore loses its mark, only after the lease has ended.
//   - BK10: the restore is complete only when every step is done.
package restoresteps
