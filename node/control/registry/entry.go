package registry

import (
	"strconv"
	"strings"

	"google.golang.org/protobuf/proto"

	adminv1 "github.com/ringfort/ringfort/api/admin/v1"
	kvv1 "github.com/ringfort/ringfort/api/kv/v1"
	peerv1 "github.com/ringfort/ringfort/api/peer/v1"
	"github.com/ringfort/ringfort/api/wire"
	"github.com/ringfort/ringfort/internal/kverr"
	"github.com/ringfort/ringfort/shardmap"
)

// valueFormat numbers the encoding of values: this byte, then protobuf.
const valueFormat = 1

const (
	clusterKey  = "cluster"
	nodePrefix  = "node/"
	shardPrefix = "shard/"
	fencePrefix = "fence/"
	// recoveryPrefix is for whoever recovers a shard: only one replica may ever be chosen.
	recoveryPrefix = "recovery/"
	levelKey       = "level"
	accessKey      = "access"
	restoringKey   = "restoring"
	// mergeKey is there while two shards are being merged.
	mergeKey = "merge"
	// replicaNumberKey counts the replicas made since the cluster was formed, as a number.
	replicaNumberKey = "replica-number"
	// shardNumberKey likewise counts the shards that splits were to make.
	shardNumberKey = "shard-number"
	// wantedShardsKey counts how many more shards operators have made, by splits, than merged.
	wantedShardsKey = "wanted-shards"
	// shardsHeldKey is the number of nodes up to which no shard is split for the sake of the nodes.
	shardsHeldKey = "shards-held"
	lastSplitKey  = "last-split"
)

// Entry is one key of the system shard.
type Entry struct{ Key, Value []byte }

// NodeEntry is what registers a node.
func NodeEntry(n shardmap.Node) Entry {
	return encode(nodePrefix+string(n.ID), wire.NodeToProto(n))
}

// RemovedEntry is what is left of a node that was removed, and may return if it only was gone
// for long. It is never deleted: that would leave the map's epoch as it was, and let a node
// that may not return register again.
func RemovedEntry(n shardmap.Node, mayReturn bool) Entry {
	info := wire.NodeToProto(n)
	info.Removed, info.MayReturn = true, mayReturn
	return encode(nodePrefix+string(n.ID), info)
}

// NodeOf is the node in the value of its entry, and whether it was removed for good.
func NodeOf(value []byte) (node shardmap.Node, removed bool, err error) {
	var info kvv1.NodeInfo
	if err := decode(nodePrefix, value, &info); err != nil {
		return node, false, err
	}
	node, err = wire.NodeFromProto(&info)
	return node, info.GetRemoved() && !info.GetMayReturn(), err
}

// NodeKey is the key of a node's entry.
func NodeKey(id shardmap.NodeID) []byte { return []byte(nodePrefix + string(id)) }

// ShardEntry is what the map has of a shard.
func ShardEntry(rec shardmap.Record) Entry {
	return encode(shardPrefix+strconv.FormatUint(uint64(rec.Shard), 10), wire.RecordToProto(rec))
}

// RecoveryEntry says which record a shard has once it is recovered.
func RecoveryEntry(rec shardmap.Record) Entry {
	return encode(recoveryPrefix+strconv.FormatUint(uint64(rec.Shard), 10), wire.RecordToProto(rec))
}

// MergeEntry says which shards are being merged, as they are before.
func MergeEntry(left, right shardmap.Record) Entry {
	return encode(mergeKey, &peerv1.MergeShardRequest{Left: wire.RecordToProto(left), Right: wire.RecordToProto(right)})
}

// MergeKey is the key of that entry.
func MergeKey() []byte { return []byte(mergeKey) }

// MergeOf is the reverse of MergeEntry.
func MergeOf(value []byte) (left, right shardmap.Record, err error) {
	var plan peerv1.MergeShardRequest
	if err = decode(mergeKey, value, &plan); err == nil {
		left, err = wire.RecordFromProto(plan.GetLeft())
	}
	if err == nil {
		right, err = wire.RecordFromProto(plan.GetRight())
	}
	return left, right, err
}

// ShardKey is the key of a shard's entry.
func ShardKey(shard shardmap.ShardID) []byte {
	return []byte(shardPrefix + strconv.FormatUint(uint64(shard), 10))
}

// RecordOf is the record in the value of a shard's entry, or of its recovery.
func RecordOf(value []byte) (shardmap.Record, error) {
	var record kvv1.ShardRecord
	if err := decode(shardPrefix, value, &record); err != nil {
		return shardmap.Record{}, err
	}
	return wire.RecordFromProto(&record)
}

// LevelEntry says what the cluster speaks.
func LevelEntry(level int) Entry {
	return Entry{Key: []byte(levelKey), Value: strconv.AppendInt(nil, int64(level), 10)}
}

// RestoringEntry says which backup is being written into the cluster; empty for none. It is never
// deleted: that would leave the map's epoch as it was.
func RestoringEntry(backup string) Entry {
	return Entry{Key: []byte(restoringKey), Value: []byte(backup)}
}

// RestoringKey is the key of that entry.
func RestoringKey() []byte { return []byte(restoringKey) }

// CheckpointKey is the key of the last restore's checkpoint, or of that of a part of a shared restore unless
// part is 0. The map does not depend on it.
func CheckpointKey(part uint32) []byte {
	if part == 0 {
		return []byte("restore-checkpoint")
	}
	return []byte("restore-checkpoint/" + strconv.Itoa(int(part)))
}

// SharedRestoreKey is the key of the last shared restore. The map does not depend on it.
func SharedRestoreKey() []byte { return []byte("shared-restore") }

// AccessEntry says who may do what.
func AccessEntry(table *adminv1.AccessTable) Entry { return encode(accessKey, table) }

// AccessKey is the key of that entry.
func AccessKey() []byte { return []byte(accessKey) }

// AccessOf is the reverse of AccessEntry, with the version of the key.
func AccessOf(value []byte, version uint64) (*peerv1.VersionedAccess, error) {
	v := &peerv1.VersionedAccess{Table: new(adminv1.AccessTable), Version: version}
	return v, decode(accessKey, value, v.Table)
}

// NoteAccess is the same scan, which brings who may do what besides; nobody has said so if found is
// still empty then. The map's epoch does not depend on it.
func NoteAccess(scan Scan, found *peerv1.VersionedAccess) Scan {
	return func(fn func(key, value []byte, version uint64) error) error {
		return scan(func(key, value []byte, version uint64) error {
			if string(key) == accessKey {
				held, err := AccessOf(value, version)
				if err != nil {
					return err
				}
				found.Table, found.Version = held.Table, held.Version
			}
			return fn(key, value, version)
		})
	}
}

func clusterEntry(plan *peerv1.Plan) Entry { return encode(clusterKey, plan) }

// ClusterKey is the key whose presence says that the cluster is formed.
func ClusterKey() []byte { return []byte(clusterKey) }

// ReplicaNumberKey is the key of the counter that numbers new replicas.
func ReplicaNumberKey() []byte { return []byte(replicaNumberKey) }

// ShardNumberKey is the key of the counter that numbers new shards.
func ShardNumberKey() []byte { return []byte(shardNumberKey) }

// WantedShardsKey is the key that says how many shards operators want beside the first ones.
func WantedShardsKey() []byte { return []byte(wantedShardsKey) }

// ShardsHeldKey is the key of ShardsHeldEntry.
func ShardsHeldKey() []byte { return []byte(shardsHeldKey) }

// ShardsHeldEntry says that the cluster keeps its number of shards until it has more nodes than this.
func ShardsHeldEntry(nodes int) Entry {
	return Entry{Key: ShardsHeldKey(), Value: strconv.AppendInt(nil, int64(nodes), 10)}
}

// LastSplitKey is the key of LastSplitEntry.
func LastSplitKey() []byte { return []byte(lastSplitKey) }

// LastSplitEntry records the latest automatic split.
func LastSplitEntry(split *adminv1.LastSplit) Entry { return encode(lastSplitKey, split) }

// LastSplitOf is the inverse of LastSplitEntry.
func LastSplitOf(value []byte) (*adminv1.LastSplit, error) {
	var split adminv1.LastSplit
	return &split, decode(lastSplitKey, value, &split)
}

// PlanOf returns the plan that a cluster was formed with, from the value of its entry.
func PlanOf(cluster []byte) (*peerv1.Plan, error) {
	var plan peerv1.Plan
	return &plan, decode(clusterKey, cluster, &plan)
}

// WithReplicationFactor returns the cluster entry with another replication factor.
func WithReplicationFactor(cluster []byte, factor int) (Entry, error) {
	var plan peerv1.Plan
	if err := decode(clusterKey, cluster, &plan); err != nil {
		return Entry{}, err
	}
	plan.ReplicationFactor = uint32(factor)
	return clusterEntry(&plan), nil
}

func encode(key string, m proto.Message) Entry {
	value, err := proto.MarshalOptions{Deterministic: true}.MarshalAppend([]byte{valueFormat}, m)
	if err != nil {
		// Only text that is not UTF-8 gets here, and everything was checked when
		// it came in.
		panic("registry: encode " + key + ": " + err.Error())
	}
	return Entry{Key: []byte(key), Value: value}
}

func decode(key string, value []byte, into proto.Message) error {
	if len(value) == 0 || value[0] != valueFormat {
		return kverr.New(kverr.Format, "system shard: %s has a format that this version of kvnode does not support", key)
	}
	if err := proto.Unmarshal(value[1:], into); err != nil {
		return kverr.New(kverr.Format, "system shard: %s: %w", key, err)
	}
	return nil
}

// contents collects what a scan of the shard brings.
type contents struct {
	formed bool
	spec   shardmap.MapSpec
}

func (c *contents) add(k, value []byte, version uint64) error {
	key := string(k)
	switch {
	case key == clusterKey:
		var plan peerv1.Plan
		if err := decode(key, value, &plan); err != nil {
			return err
		}
		c.formed = true
		c.spec.ClusterID = plan.GetClusterId()
		c.spec.ReplicationFactor = int(plan.GetReplicationFactor())
	case strings.HasPrefix(key, nodePrefix):
		var info kvv1.NodeInfo
		if err := decode(key, value, &info); err != nil {
			return err
		}
		node, err := wire.NodeFromProto(&info)
		if err != nil {
			return kverr.New(kverr.Format, "system shard: %s: %w", key, err)
		}
		if !info.GetRemoved() {
			c.spec.Nodes = append(c.spec.Nodes, node)
		}
	case strings.HasPrefix(key, shardPrefix):
		var record kvv1.ShardRecord
		if err := decode(key, value, &record); err != nil {
			return err
		}
		rec, err := wire.RecordFromProto(&record)
		if err != nil {
			return kverr.New(kverr.Format, "system shard: %s: %w", key, err)
		}
		c.spec.Records = append(c.spec.Records, rec)
	case strings.HasPrefix(key, fencePrefix):
		var pb kvv1.Fence
		if err := decode(key, value, &pb); err != nil {
			return err
		}
		fence, err := wire.FenceFromProto(&pb)
		if err != nil {
			return kverr.New(kverr.Format, "system shard: %s: %w", key, err)
		}
		c.spec.Fences = append(c.spec.Fences, fence)
	case strings.HasPrefix(key, settingPrefix):
		c.spec.Settings = AddSetting(c.spec.Settings, k, value)
	case key == purgeKey:
		purged, err := purgeOf(value)
		if err != nil {
			return err
		}
		c.spec.Purged = purged
	case key == levelKey:
		level, err := strconv.Atoi(string(value))
		if err != nil {
			return kverr.New(kverr.Format, "system shard: %s: %w", key, err)
		}
		c.spec.Level = level
	case key == siteKey:
		site, err := SiteOf(value, version)
		if err != nil {
			return err
		}
		c.spec.Site = site
	case key == restoringKey:
		c.spec.Restoring = string(value)
	default:
		return nil
	}
	c.spec.Epoch = max(c.spec.Epoch, version) // REG1
	return nil
}

// Scan walks keys in order, as (*group.Group).ScanLocal does. Slices are
// valid during the call only.
type Scan func(fn func(key, value []byte, version uint64) error) error

// Build makes the map out of one view of the system shard, or returns nil while
// the cluster is not formed (REG3).
func Build(scan Scan) (*shardmap.Map, error) {
	var c contents
	if err := scan(c.add); err != nil {
		return nil, err
	}
	if !c.formed {
		return nil, nil
	}
	m, err := shardmap.NewMap(c.spec)
	if err != nil {
		return nil, kverr.New(kverr.Internal, "system shard: %w", err)
	}
	return m, nil
}
