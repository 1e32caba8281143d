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
