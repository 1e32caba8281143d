package feature

import "github.com/ringfort/ringfort/shardmap"

// The features of cluster version 9.
var (
	FencedRestores = row(shardmap.FencedRestoreLevel, "full restores, and restores of recreated shards", "operate/restore.md")
	Flushes        = row(shardmap.FlushLevel, "flushing a database at one moment", "redis/compatibility.md")
	DeletedUsers   = row(shardmap.DeletedUsersLevel, "refusing the certificates of deleted users", "operate/access.md")
	BackupKeys     = row(shardmap.BackupKeysLevel, "encryption keys that standbys and restores inherit", "operate/backup.md")
	AutoSettings   = row(shardmap.AutoSettingsLevel, "storing auto as snapshot-rate, split-bytes, split-load or verify-rate", "operate/operations.md#which-source-wins")
	LogSegments    = row(shardmap.LogSegmentsLevel, "Raft logs in segment files, which write each value once", "reference/storage.md")
	OneShard       = row(shardmap.OneShardLevel, "one shard by default, and its larger limits", "operate/sizing.md")
	Namespaces     = row(shardmap.NamespacesLevel, "etcd namespaces", "develop/etcd.md")
	CursorTimes    = row(shardmap.CursorTimeLevel, "hiding expired keys on all pages of an HTTP or gRPC listing", "develop/ranges.md")

	SuspectQuarantine = row(shardmap.SuspectQuarantineLevel, "stopping a replica that differs from the majority", "operate/divergence.md#diverged-replicas")
	CompressedHistory = row(shardmap.CompressedHistoryLevel, "compressing the change history", "operate/history.md#set-how-much-is-kept")
)

// The features of cluster version 10.
var (
	NamespaceTerms = row(10, "a Raft term that rises in the responses of etcd namespaces", "develop/etcd.md")

	RemovedNamespaces = row(10, "continuing the revisions of a namespace that is created again", "develop/etcd.md")

	NamespaceQuota = row(10, "storing the setting namespace-quota", "develop/etcd.md")

	SwitchedRequests = row(10, "recognizing a retry after a planned switch to a standby", "operate/disaster-recovery.md")

	ExpiredRanges = row(10, "noticing expirations in a range whose token was passed as text", "develop/ranges.md")
)
