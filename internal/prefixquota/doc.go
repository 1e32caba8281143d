// Package prefixquota defines storage quotas: their table, its stored form, and which quotas cover a key.
//
// The table is stored as one cluster setting. It therefore travels in the shard map, and is part of
// backups and of what a standby learns (docs/design/users.md). Package raftstore/views/usage measures what the quotas use,
// and package node/limits/quotas decides which are exceeded.
package prefixquota
