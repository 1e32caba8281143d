package registry

import (
	"maps"
	"slices"
	"strconv"

	peerv1 "github.com/ringfort/ringfort/api/peer/v1"
	"github.com/ringfort/ringfort/api/wire"
	"github.com/ringfort/ringfort/shardmap"
)

// FenceEntry records that a lost shard was recreated.
func FenceEntry(f shardmap.Fence) Entry {
	return encode(fencePrefix+strconv.FormatUint(uint64(f.Shard), 10), wire.FenceToProto(f))
}

// RebuiltEntries is the reverse of Build: it returns the contents of a system shard with this map.
// Shards and replicas that are created later get higher ids than lastShard and lastReplica.
func RebuiltEntries(m *shardmap.Map, lastShard shardmap.ShardID, lastReplica shardmap.ReplicaID) []Entry {
	shards := uint64(len(m.Records()) - 1)
	entries := []Entry{
		clusterEntry(&peerv1.Plan{
			Format: uint32(m.Level()), ClusterId: m.ClusterID(), ReplicationFactor: uint32(m.ReplicationFactor()), Shards: uint32(shards),
		}),
		LevelEntry(m.Level()),
		RestoringEntry(m.Restoring()),
		{Key: ShardNumberKey(), Value: strconv.AppendUint(nil, uint64(lastShard-shardmap.SystemShard)-shards, 10)},
		{Key: ReplicaNumberKey(), Value: strconv.AppendUint(nil, uint64(lastReplica), 10)},
		ShardsHeldEntry(len(m.Nodes())), // the number may have been deliberate
	}
	for _, node := range m.Nodes() {
		entries = append(entries, NodeEntry(node))
	}
	for _, name := range slices.Sorted(maps.Keys(m.Settings())) {
		entries = append(entries, SettingEntry(name, m.Settings()[name]))
	}
	for _, rec := range m.Records() {
		entries = append(entries, ShardEntry(rec))
	}
	for _, f := range m.Fences() {
		entries = append(entries, FenceEntry(f))
	}
	if m.Site().Epoch != 0 {
		entries = append(entries, SiteEntry(m.Site()))
	}
	if len(m.Purged()) > 0 {
		entries = append(entries, PurgeEntry(m.Purged()))
	}
	return entries
}
