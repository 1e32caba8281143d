package kverr

// CompactedBefore refuses the changes after a version, because a replica has only those after floor.
func CompactedBefore(after, floor uint64) *Error {
	err := New(Compacted, "changes after version %d have been compacted; this replica retains changes after version %d", after, floor)
	err.Floor = floor
	return err
}
