package shardmap

// SnapshotLevel is needed to resume snapshots and to send them from followers.
const SnapshotLevel = 4
