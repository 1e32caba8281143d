package shardmap

// A cluster's level says what its nodes may write to each other and to their disks. A build
// reads the data of all levels up to NewestLevel and writes what the cluster's level allows.
// Each constant that enables something has a row in internal/feature.
const (
	// FirstLevel is that of data which names no level.
	FirstLevel = 1
	// OldestLevel is the lowest at which this build serves: that of the last release.
	OldestLevel = 8
	// FencedRestoreLevel is needed for shards to refuse clients during a restore, and to fence its parts.
	FencedRestoreLevel = 9
	// FlushLevel is needed to flush a database with one log entry for each shard.
	FlushLevel = 9
	// DeletedUsersLevel is needed to remember when a user was deleted, which older nodes would ignore.
	DeletedUsersLevel = 9
	// BackupKeysLevel is needed for a cluster to keep the public keys that encrypt its backups.
	BackupKeysLevel = 9
	// SuspectQuarantineLevel is needed to stop a replica that differs from the majority, which an older node would not do.
	SuspectQuarantineLevel = 9
	// AutoSettingsLevel is needed to store auto for a rate or a load, which an older node could not read.
	AutoSettingsLevel = 9
	// LogSegmentsLevel is needed to keep the Raft logs in segment files, which an older node could not read.
	LogSegmentsLevel = 9
	// CompressedHistoryLevel is needed to compress the files of the change history, which an older node could not read.
	CompressedHistoryLevel = 9
	// OneShardLevel is needed to begin a small cluster with one shard, which an older controller would split
	// at once, and for that shard's larger tables, which an older node would apply differently.
	OneShardLevel = 9
	// NamespacesLevel is needed for etcd namespaces, whose commands an older node could not apply.
	NamespacesLevel = 9
	// CursorTimeLevel is needed for the cursor of a page to carry its time, which an older node could not parse.
	CursorTimeLevel = 9
	// NewestLevel is the highest that this build knows.
	NewestLevel = 10
)
