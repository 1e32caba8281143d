package feature

import "github.com/ringfort/ringfort/shardmap"

// The features of cluster version 2.
var (
	Placement     = row(shardmap.MembersLevel, "moving replicas, and so replacing lost ones", "operate/nodes.md")
	Splitting     = row(shardmap.MembersLevel, "splitting shards", "operate/nodes.md")
	Merging       = row(shardmap.MembersLevel, "merging shards", "operate/nodes.md")
	Draining      = row(shardmap.MembersLevel, "draining and removing nodes", "operate/nodes.md")
	Recovery      = row(shardmap.MembersLevel, "recovering a shard from quorum loss", "operate/repair.md")
	Restore       = row(shardmap.MembersLevel, "restoring backups", "operate/restore.md")
	AccessControl = row(shardmap.MembersLevel, "access control", "operate/access.md")
)

// The features of cluster version 3.
var (
	ReplicationFactor = row(shardmap.RecoveryLevel, "changing the replication factor", "operate/nodes.md")
	Recreation        = row(shardmap.RecoveryLevel, "recreating lost shards", "operate/repair.md")
	Verification      = row(shardmap.RecoveryLevel, "background verification", "operate/divergence.md")
	Rebuilding        = row(shardmap.RecoveryLevel, "rebuilding replicas", "operate/divergence.md")
	CacheLeases       = row(shardmap.LeaseLevel, "cache leases", "develop/cache.md")
	CrossSlotTxns     = row(shardmap.TxnLevel, "cross-shard transactions", "develop/transactions.md")
	IfPresent         = row(shardmap.TxnLevel, "if_present in transactions", "develop/grpc.md")
	Ports             = row(shardmap.PortsLevel, "the HTTP and Redis ports", "redis/guide.md")
	AbsoluteExpiry    = row(shardmap.PortsLevel, "absolute expiration times", "develop/grpc.md")
)

// The features of cluster version 4.
var (
	Collections        = row(shardmap.CollectionLevel, "collections", "redis/compatibility.md")
	Databases          = row(shardmap.DatabaseLevel, "databases other than 0", "redis/guide.md")
	PubSub             = row(shardmap.PubSubLevel, "pub/sub", "redis/guide.md")
	EphemeralKeys      = row(shardmap.EphemeralLevel, "ephemeral keys", "develop/locks.md")
	LargeTxns          = row(shardmap.LargeTxnLevel, "transactions of more than 1,024 comparisons and operations", "develop/transactions.md")
	FastCommits        = row(shardmap.FastCommitLevel, "faster commits on three or more shards", "develop/transactions.md")
	NewVersions        = row(shardmap.NewVersionLevel, "several versions in one transaction", "redis/guide.md")
	LeaderLeases       = row(shardmap.LeaderLeaseLevel, "leader leases", "concepts/consistency.md")
	KeyIndex           = row(shardmap.IndexLevel, "the ordered key index", "reference/storage.md")
	ScanCursors        = row(shardmap.CursorLevel, "HTTP scan cursors that keep the versions of the first page", "develop/http.md")
	StreamedBatches    = row(shardmap.StreamedBatchLevel, "forwarding HTTP and Redis requests on a stream", "internals/architecture.md")
	UserRequestIDs     = row(shardmap.IsolationLevel, "separate request IDs for each user", "operate/access.md")
	UserLimits         = row(shardmap.UserLimitsLevel, "limits for users", "operate/access.md")
	Settings           = row(shardmap.SettingsLevel, "cluster settings", "operate/operations.md")
	Cordons            = row(shardmap.CordonLevel, "cordons", "operate/maintenance.md")
	BackupSchedules    = row(shardmap.BackupLevel, "backup schedules", "operate/backup.md")
	SlotRanges         = row(shardmap.RangeLevel, "verification and backups by slot range", "operate/backup.md")
	ShardCount         = row(shardmap.ShardCountLevel, "a number of shards that follows the nodes", "operate/nodes.md")
	RecordedMoves      = row(shardmap.MoveLevel, "moves that continue on a new controller", "operate/nodes.md")
	ResumableSnapshots = row(shardmap.SnapshotLevel, "resumable snapshots from any replica", "reference/storage.md")
	WatchHistory       = row(shardmap.HistoryLevel, "keeping the watch history across restarts", "develop/watch.md")
	DiscardedHistory   = row(shardmap.HistoryLevel, "resetting watches and backups after a repair that loses writes", "operate/repair.md")
	RollbackDetection  = row(shardmap.HistoryLevel, "detecting a disk rollback after the intact node has crashed", "operate/divergence.md")
)

// The features of cluster version 5.
var (
	SharedLocks       = row(shardmap.SharedLocksLevel, "shared locks and reservations in transactions", "develop/transactions.md")
	BoundedSessions   = row(shardmap.BoundedSessionLevel, "local reads with both a session and a staleness bound", "develop/cache.md#choose-a-level")
	CrossSlotVersions = row(shardmap.CrossSlotVersionLevel, "several versions in one transaction across slots", "redis/guide.md")
	ReusedIDs         = row(shardmap.FingerprintLevel, "refusing reused request IDs and idempotency keys", "concepts/consistency.md#reused-identifiers")
	LargeCollections  = row(shardmap.LargeCollectionLevel, "consumer groups, and faster and larger commands on collections", "redis/compatibility.md")
	HistoryFiles      = row(shardmap.HistoryFilesLevel, "the change history on disk", "develop/watch.md")
	CompleteEvents    = row(shardmap.CompleteEventsLevel, "previous values in watches, and an event for every expiration", "develop/watch.md")
	ConsistentExport  = row(shardmap.ConsistentExportLevel, "consistent exports", "develop/import.md")
	FullDisks         = row(shardmap.FullDiskLevel, "moving jobs while disk space is low", "operate/disk.md")
)

// The features of cluster version 6.
var (
	LargeMembers      = row(shardmap.LargeMemberLevel, "members of sorted sets above 7 MiB", "reference/limits.md")
	Checkpoints       = row(shardmap.CheckpointLevel, "checkpoints of restores", "operate/restore.md")
	DeleteJobs        = row(shardmap.DeleteJobLevel, "delete jobs", "operate/delete.md")
	Unindexing        = row(shardmap.UnindexLevel, "reclaiming the index entries of rewritten TTLs", "reference/storage.md")
	IdempotencyPerKey = row(shardmap.IdempotencyPerKeyLevel, "one idempotency key for writes to different keys", "concepts/consistency.md#reused-identifiers")
	HistoryPurge      = row(shardmap.HistoryPurgeLevel, "lasting purges of the change history", "operate/security.md")
	Seeding           = row(shardmap.SeedLevel, "forming a cluster from a backup", "operate/restore.md")
	Standby           = row(shardmap.StandbyLevel, "standby clusters and planned switches", "operate/disaster-recovery.md")
	RangeChecks       = row(shardmap.RangeCheckLevel, "consistent scans and ranges in transactions", "develop/ranges.md")
)

// The features of cluster version 7.
var (
	Arbitration   = row(shardmap.ArbitrationLevel, "lossless promotions and reloading a standby", "operate/disaster-recovery.md")
	KeptSnapshots = row(shardmap.KeptSnapshotLevel, "kept snapshots and transactions with more than 64 scans", "develop/ranges.md")
	Copysets      = row(shardmap.CopysetLevel, "copysets", "operate/nodes.md")
	DataVersions  = row(shardmap.DataVersionLevel, "delete jobs that count or delete changed keys", "operate/delete.md")
	TableSplits   = row(shardmap.TableSplitLevel, "splitting shards whose tables fill", "operate/nodes.md")
)

// The features of cluster version 8.
var (
	PrimaryLease   = row(shardmap.PrimaryLeaseLevel, "the lease of a primary and the check that a standby shares its location", "operate/disaster-recovery.md")
	FastRepairs    = row(shardmap.FastRepairLevel, "repairs above the default snapshot rate", "operate/nodes.md#speed-of-repairs")
	SharedRestores = row(shardmap.SharedRestoreLevel, "restores that several processes share", "operate/restore.md#share-a-restore-among-machines")
	MarkedCursors  = row(shardmap.MarkedCursorLevel, "HTTP scan cursors with a checksum", "develop/http.md#scans")
	Notifications  = row(shardmap.NotificationLevel, "keyspace notifications", "redis/notifications.md")
	NodeBackups    = row(shardmap.NodeBackupLevel, "backups that all nodes write, and a rate for each node", "operate/backup.md")
	Reshard        = row(shardmap.ReshardLevel, "changing the number of shards with one command", "operate/nodes.md#change-the-number-of-shards")
	Quotas         = row(shardmap.QuotaLevel, "storage quotas", "operate/quotas.md")
	SharedVersions = row(shardmap.SharedVersionsLevel, "transactions whose number of ranges does not depend on the shards", "reference/limits.md#transactions")
)

// The features of cluster version 9.
var (
	FencedRestores = row(shardmap.FencedRestoreLevel, "full restores, and restores of recreated shards", "operate/restore.md")
	Flushes        = row(shardmap.FlushLevel, "flushing a database at one moment", "redis/compatibility.md")
	DeletedUsers   = row(shardmap.DeletedUsersLevel, "refusing the certificates of deleted users", "operate/access.md")
	BackupKeys     = row(shardmap.BackupKeysLevel, "encryption keys that standbys and restores inherit", "operate/backup.md")
	AutoSettings   = row(shardmap.AutoSettingsLevel, "storing auto as snapshot-rate, split-load or verify-rate", "operate/operations.md#which-source-wins")

	SuspectQuarantine = row(shardmap.SuspectQuarantineLevel, "stopping a replica that differs from the majority", "operate/divergence.md#diverged-replicas")
)
