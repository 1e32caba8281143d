package shardmap

// A cluster's level says what its nodes may write to each other and to their disks. A build
// reads all levels up to NewestLevel and writes what the cluster's level allows.
// Each constant that enables something has a row in internal/feature.
const (
	// FirstLevel is that of the first release, 29ead54.
	FirstLevel = 1
	// MembersLevel is needed to change the members of a shard, to split one, and to remove nodes.
	MembersLevel = 2
	// RecoveryLevel is needed to change the replication factor, to recreate lost shards, and to
	// verify and rebuild replicas.
	RecoveryLevel = 3
	// LeaseLevel is needed for cache leases.
	LeaseLevel = 3
	// PortsLevel is needed for the HTTP and Redis ports, and for absolute expiration times.
	PortsLevel = 3
	// TxnLevel is needed for transactions over several slots.
	TxnLevel = 3
	// IsolationLevel is needed to keep the request IDs of different users apart in the log.
	IsolationLevel = 4
	// HistoryLevel is needed to record the history that a repair discards.
	HistoryLevel = 4
	// CursorLevel is needed for HTTP scan cursors that carry the versions of the first page.
	CursorLevel = 4
	// DatabaseLevel is needed for the databases 1 to 15.
	DatabaseLevel = 4
	// IndexLevel is needed for the ordered key index.
	IndexLevel = 4
	// EphemeralLevel is needed for ephemeral keys.
	EphemeralLevel = 4
	// RangeLevel verifies and backs up a shard in slot ranges.
	RangeLevel = 4
	// ShardCountLevel is needed to derive the number of shards from the number of nodes.
	ShardCountLevel = 4
	// BackupLevel adds the backup schedule.
	BackupLevel = 4
	// MoveLevel is needed to record moves, and to let any replica send their data.
	MoveLevel = 4
	// SettingsLevel is needed for cluster settings.
	SettingsLevel = 4
	// CordonLevel is needed to cordon nodes.
	CordonLevel = 4
	// SnapshotLevel is needed to resume snapshots and to send them from followers.
	SnapshotLevel = 4
	// UserLimitsLevel is the first level whose nodes all enforce the limits of users.
	UserLimitsLevel = 4
	// PubSubLevel is needed for pub/sub on the Redis ports.
	PubSubLevel = 4
	// LargeTxnLevel is needed for transactions of more than 1,024 comparisons and operations.
	LargeTxnLevel = 4
	// NewVersionLevel is needed for transactions whose operations have different versions.
	NewVersionLevel = 4
	// FastCommitLevel is needed for parallel prepares.
	FastCommitLevel = 4
	// LeaderLeaseLevel is needed for leader leases.
	LeaderLeaseLevel = 4
	// CollectionLevel is needed for hashes, lists, sets, sorted sets and streams.
	CollectionLevel = 4
	// StreamedBatchLevel is needed to forward the requests of the HTTP and Redis ports on a stream.
	StreamedBatchLevel = 4
	// FullDiskLevel is needed to free stored replies early, and to admit a transaction by its effect.
	FullDiskLevel = 5
	// SharedLocksLevel is needed for transactions to share locks and to reserve keys.
	SharedLocksLevel = 5
	// BoundedSessionLevel is needed for replicas to check a version together with a staleness bound.
	BoundedSessionLevel = 5
	// FingerprintLevel is needed to refuse a request ID or idempotency key that is reused for another write.
	FingerprintLevel = 5
	// LargeCollectionLevel is needed for the commands and stored forms of collection.Rules5.
	LargeCollectionLevel = 5
	// CrossSlotVersionLevel is needed for transactions over several slots whose operations have different versions.
	CrossSlotVersionLevel = 5
	// HistoryFilesLevel is needed to keep the change history on disk, and to fetch it from other nodes.
	HistoryFilesLevel = 5
	// CompleteEventsLevel is needed to record previous values and every expiration.
	CompleteEventsLevel = 5
	// ConsistentExportLevel is needed for nodes to keep a snapshot for an export beside that of a backup.
	ConsistentExportLevel = 5
	// CheckpointLevel is needed to store the checkpoint of a restore in the system shard.
	CheckpointLevel = 6
	// HistoryPurgeLevel is needed to record a purge of the change history in the shard map.
	HistoryPurgeLevel = 6
	// SeedLevel is needed to form a cluster whose shards are loaded from a backup.
	SeedLevel = 6
	// RangeCheckLevel is needed to check and hold key ranges, for consistent scans and in transactions.
	RangeCheckLevel = 6
	// IdempotencyPerKeyLevel is needed to accept one idempotency key for writes to different keys of a shard.
	IdempotencyPerKeyLevel = 6
	// DeleteJobLevel is needed to run a range delete as a job of the cluster.
	DeleteJobLevel = 6
	// UnindexLevel is needed to remove the earlier expiration times of a key before they are due.
	UnindexLevel = 6
	// LargeMemberLevel is needed for collection.Rules6.
	LargeMemberLevel = 6
	// StandbyLevel is needed for any SiteRole other than Primary.
	StandbyLevel = 6
	// ArbitrationLevel is needed for sites to compete in their backup location, and to reload a standby.
	ArbitrationLevel = 7
	// DataVersionLevel is needed to tell a new TTL from a write of a key's data.
	DataVersionLevel = 7
	// KeptSnapshotLevel is needed for readers to use kept snapshots, and more than 64 ranges.
	KeptSnapshotLevel = 7
	// CopysetLevel is needed to place shards on copysets.
	CopysetLevel = 7
	// TableSplitLevel is needed to split shards whose replicated tables fill.
	TableSplitLevel = 7
	// SharedVersionsLevel is needed for the ranges of a transaction to share one list of shard versions.
	SharedVersionsLevel = 8
	// SharedRestoreLevel is needed for several processes to share a restore, whose mark an older node would not protect.
	SharedRestoreLevel = 8
	// PrimaryLeaseLevel is needed for the lease of a primary, and for standbys to expect an answer to their probes.
	PrimaryLeaseLevel = 8
	// FastRepairLevel is needed for the senders of snapshots to ask their peers how fast a repair may go.
	FastRepairLevel = 8
	// MarkedCursorLevel is needed for the HTTP port to issue cursors with a mark and a checksum.
	MarkedCursorLevel = 8
	// NotificationLevel is needed to turn on keyspace notifications, which older nodes would not send.
	NotificationLevel = 8
	// ReshardLevel is needed to store the target of a reshard, which an older controller would ignore.
	ReshardLevel = 8
	// QuotaLevel is needed to set a storage quota, which older nodes would neither measure nor enforce.
	QuotaLevel = 8
	// NodeBackupLevel is needed for nodes to write their own parts of a backup.
	NodeBackupLevel = 8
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
	// OldestLevel is the lowest at which this build serves: that of the last release.
	OldestLevel = 8
	// AutoSettingsLevel is needed to store auto for a rate or a load, which an older node could not read.
	AutoSettingsLevel = 9
	// NewestLevel is the highest that this build knows.
	NewestLevel = 9
)
