package feature

import "github.com/ringfort/ringfort/shardmap"

// The features of cluster version 2.
var (
	Placement     = row(shardmap.MembersLevel, "moving replicas, and so replacing lost ones", "nodes.md")
	Splitting     = row(shardmap.MembersLevel, "splitting shards", "shards.md")
	Merging       = row(shardmap.MembersLevel, "merging shards", "shards.md")
	Draining      = row(shardmap.MembersLevel, "draining and removing nodes", "nodes.md")
	Recovery      = row(shardmap.MembersLevel, "recovering a shard from quorum loss", "repair.md")
	Restore       = row(shardmap.MembersLevel, "restoring backups", "restore.md")
	AccessControl = row(shardmap.MembersLevel, "access control", "access.md")
)

// The features of cluster version 3.
var (
	ReplicationFactor = row(shardmap.RecoveryLevel, "changing the replication factor", "nodes.md#replication-factor")
	Recreation        = row(shardmap.RecoveryLevel, "recreating lost shards", "repair.md")
	Verification      = row(shardmap.RecoveryLevel, "background verification", "divergence.md")
	Rebuilding        = row(shardmap.RecoveryLevel, "rebuilding replicas", "divergence.md")
	CacheLeases       = row(shardmap.LeaseLevel, "cache leases", "cache.md")
	CrossSlotTxns     = row(shardmap.TxnLevel, "cross-shard transactions", "transactions.md")
	IfPresent         = row(shardmap.TxnLevel, "if_present in transactions", "grpc.md")
	Ports             = row(shardmap.PortsLevel, "the HTTP and Redis ports", "redis.md")
	AbsoluteExpiry    = row(shardmap.PortsLevel, "absolute expiration times", "grpc.md")
)

// The features of cluster version 4.
var (
	Collections        = row(shardmap.CollectionLevel, "collections", "collections.md")
	Databases          = row(shardmap.DatabaseLevel, "databases other than 0", "redis.md#databases")
	PubSub             = row(shardmap.PubSubLevel, "pub/sub", "pubsub.md")
	EphemeralKeys      = row(shardmap.EphemeralLevel, "ephemeral keys", "ephemeral.md")
	LargeTxns          = row(shardmap.LargeTxnLevel, "transactions of more than 1,024 comparisons and operations", "transactions.md#limits")
	FastCommits        = row(shardmap.FastCommitLevel, "faster commits on three or more shards", "transactions.md#cost")
	NewVersions        = row(shardmap.NewVersionLevel, "several versions in one transaction", "redis.md#group-commit")
	LeaderLeases       = row(shardmap.LeaderLeaseLevel, "leader leases", "consistency.md#leader-leases")
	KeyIndex           = row(shardmap.IndexLevel, "the ordered key index", "disk.md")
	ScanCursors        = row(shardmap.CursorLevel, "HTTP scan cursors that keep the versions of the first page", "http.md")
	StreamedBatches    = row(shardmap.StreamedBatchLevel, "forwarding HTTP and Redis requests on a stream", "architecture.md")
	UserRequestIDs     = row(shardmap.IsolationLevel, "separate request IDs for each user", "access.md#request-ids")
	UserLimits         = row(shardmap.UserLimitsLevel, "limits for users", "limits.md")
	Settings           = row(shardmap.SettingsLevel, "cluster settings", "settings.md")
	Cordons            = row(shardmap.CordonLevel, "cordons", "maintenance.md")
	BackupSchedules    = row(shardmap.BackupLevel, "backup schedules", "backup.md#set-up-backups")
	SlotRanges         = row(shardmap.RangeLevel, "verification and backups by slot range", "backup.md")
	ShardCount         = row(shardmap.ShardCountLevel, "a number of shards that follows the nodes", "shards.md")
	RecordedMoves      = row(shardmap.MoveLevel, "moves that continue on a new controller", "nodes.md")
	ResumableSnapshots = row(shardmap.SnapshotLevel, "resumable snapshots from any replica", "disk.md")
	WatchHistory       = row(shardmap.HistoryLevel, "keeping the watch history across restarts", "watch.md")
	DiscardedHistory   = row(shardmap.HistoryLevel, "resetting watches and backups after a repair that loses writes", "repair.md#what-applications-see")
	RollbackDetection  = row(shardmap.HistoryLevel, "detecting a disk rollback after the intact node has crashed", "divergence.md")
)

// The features of cluster version 5.
var (
	SharedLocks = row(shardmap.SharedLocksLevel, "shared locks and reservations in transactions", "transactions.md#cost")
	FullDisks   = row(shardmap.FullDiskLevel, "moving jobs while disk space is low", "disk.md#what-happens-as-a-disk-fills-up")
)
