package shardmap

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"slices"
)

// ShardID names a shard and its Raft group for ever.
type ShardID uint64

// SystemShard is the shard that owns SystemSlot. Data shards count from 2.
const SystemShard ShardID = 1

// ReplicaID names one replica of one shard; ids are never used again.
type ReplicaID uint64

// NodeID names a node: 40 lower-case hex digits, random, kept in its data
// directory.
type NodeID string

// Valid reports whether the id has the form of one.
func (n NodeID) Valid() bool {
	if len(n) != 40 {
		return false
	}
	for i := range len(n) {
		if c := n[i]; (c < '0' || c > '9') && (c < 'a' || c > 'f') {
			return false
		}
	}
	return true
}

// Short is the form for people.
func (n NodeID) Short() string {
	if len(n) > 8 {
		return string(n[:8])
	}
	return string(n)
}

// Role is a replica's part in its group.
type Role uint8

// The roles. Numbers are those of kv.v1.Role.
const (
	Voter   Role = 1
	Learner Role = 2
)

func (r Role) String() string {
	switch r {
	case Voter:
		return "voter"
	case Learner:
		return "learner"
	}
	return fmt.Sprintf("role %d", uint8(r))
}

// Replica is one member of a group.
type Replica struct {
	ID   ReplicaID
	Node NodeID
	Role Role
}

// Record is a shard's own, replicated statement of its arc and members. Values
// are not changed after they are shared: copy with Clone.
type Record struct {
	Shard       ShardID
	Arc         Arc
	ArcEpoch    uint64 // rises with every change of Arc
	MemberEpoch uint64 // rises with every change of Replicas
	Replicas    []Replica
}

// Clone returns a deep copy.
func (r Record) Clone() Record {
	r.Replicas = append([]Replica(nil), r.Replicas...)
	return r
}

// On returns the replica that the record places on a node.
func (r Record) On(node NodeID) (Replica, bool) {
	for _, m := range r.Replicas {
		if m.Node == node {
			return m, true
		}
	}
	return Replica{}, false
}

// LeaderHint says who led a shard in a term, as somebody saw it. The highest
// term wins. It is a hint: only the leader's own confirm round decides.
type LeaderHint struct {
	Shard ShardID
	Term  uint64
	Node  NodeID
}

// Node is an entry of the node registry.
type Node struct {
	ID      NodeID
	Name    string // for people, unique where possible: n1, n2, …
	Address string // host:port of its gRPC listener
	Gossip  string // host:port of its gossip listener
	Zone    string // failure domain; empty when there is only one
	// Draining: it is to hold nothing, and its replicas go to other nodes.
	Draining bool
	// CordonedUntil is when the node's cordon expires, in microseconds of the system shard's time, or 0
	// without one. The controller clears it at that time.
	CordonedUntil uint64
	// EtcdAddress is the host:port at which etcd clients reach it, or empty without that port.
	EtcdAddress string
}

// Cordoned reports whether leaders and new replicas are kept off the node for its maintenance.
func (n Node) Cordoned() bool { return n.CordonedUntil != 0 }

// Map is the shard map at one epoch: who owns which slots and where. It is
// immutable and safe for concurrent use. A nil *Map answers as an empty one.
type Map struct {
	spec   MapSpec              // records by arc, nodes by id
	owners *[int(SlotEnd)]owner // by slot
	shards map[ShardID]owner
	nodes  map[NodeID]int
}

// MapSpec is what a Map is made of.
type MapSpec struct {
	Epoch             uint64 // version of the last change; 0 only before there was any
	ClusterID         string
	ReplicationFactor int    // wanted voters per shard; 0 while unknown
	Level             int    // 0 means FirstLevel
	Restoring         string // the backup that is being written into the cluster; empty for none
	Records           []Record
	Nodes             []Node
	Fences            []Fence
	Settings          map[string]string // the cluster settings by name
	Purged            PurgeFloors
	Site              Site
}

// owner is an index into the records, plus one: zero means nobody.
type owner uint16

// NewMap returns the map of a spec, or a *Violation that names the invariant it
// breaks (SM1 to SM5). The spec is copied and may be changed afterwards.
func NewMap(spec MapSpec) (*Map, error) {
	spec = spec.clone()
	spec.Level = max(spec.Level, FirstLevel)
	slices.SortFunc(spec.Records, func(a, b Record) int {
		return cmp.Or(cmp.Compare(a.Arc.From, b.Arc.From), cmp.Compare(a.Shard, b.Shard))
	})
	slices.SortFunc(spec.Nodes, func(a, b Node) int { return cmp.Compare(a.ID, b.ID) })
	if err := spec.check(); err != nil {
		return nil, err
	}
	m := &Map{
		spec:   spec,
		owners: new([int(SlotEnd)]owner),
		shards: make(map[ShardID]owner, len(spec.Records)),
		nodes:  make(map[NodeID]int, len(spec.Nodes)),
	}
	for i, rec := range spec.Records {
		o := owner(i + 1)
		m.shards[rec.Shard] = o
		for s := rec.Arc.From; s < rec.Arc.To; s++ {
			m.owners[s] = o
		}
	}
	for i, node := range spec.Nodes {
		m.nodes[node.ID] = i
	}
	return m, nil
}

// clone copies everything that NewMap or a change may write to.
func (s MapSpec) clone() MapSpec {
	s.Records = slices.Clone(s.Records)
	for i := range s.Records {
		s.Records[i] = s.Records[i].Clone()
	}
	s.Nodes = slices.Clone(s.Nodes)
	s.Fences = slices.Clone(s.Fences)
	s.Purged = slices.Clone(s.Purged)
	s.Settings = maps.Clone(s.Settings)
	return s
}

// Epoch is the version of the map's last change; 0 for an empty map.
func (m *Map) Epoch() uint64 {
	if m == nil {
		return 0
	}
	return m.spec.Epoch
}

// Restoring is the backup that is being written into the cluster: until that is done, keys are missing.
func (m *Map) Restoring() string {
	if m == nil {
		return ""
	}
	return m.spec.Restoring
}

// BackupKeysSetting names the cluster setting with the public keys that encrypt backups, separated by commas.
const BackupKeysSetting = "backup-keys"

// Settings returns the cluster settings by name. The result is shared and must not be modified.
func (m *Map) Settings() map[string]string {
	if m == nil {
		return nil
	}
	return m.spec.Settings
}

// ClusterID is the cluster's identity; empty for an empty map.
func (m *Map) ClusterID() string {
	if m == nil {
		return ""
	}
	return m.spec.ClusterID
}

// ReplicationFactor is the number of voters each shard should have.
func (m *Map) ReplicationFactor() int {
	if m == nil {
		return 0
	}
	return m.spec.ReplicationFactor
}

// Level is what the cluster speaks. It only rises.
func (m *Map) Level() int {
	if m == nil {
		return FirstLevel
	}
	return m.spec.Level
}

// Lookup returns the record of the shard that owns a slot, in constant time.
// The record's replicas are shared: read only.
func (m *Map) Lookup(s Slot) (Record, bool) {
	if m == nil || s >= SlotEnd {
		return Record{}, false
	}
	return m.record(m.owners[s])
}

// Shard returns a shard's record. Its replicas are shared: read only.
func (m *Map) Shard(id ShardID) (Record, bool) {
	if m == nil {
		return Record{}, false
	}
	return m.record(m.shards[id])
}

func (m *Map) record(o owner) (Record, bool) {
	if o == 0 {
		return Record{}, false
	}
	return m.spec.Records[o-1], true
}

// Records returns all records by arc, the system shard last. Shared: read only.
func (m *Map) Records() []Record {
	if m == nil {
		return nil
	}
	return m.spec.Records
}

// Nodes returns the node registry by id. Shared: read only.
func (m *Map) Nodes() []Node {
	if m == nil {
		return nil
	}
	return m.spec.Nodes
}

// Node returns a node of the registry.
func (m *Map) Node(id NodeID) (Node, bool) {
	if m == nil {
		return Node{}, false
	}
	i, ok := m.nodes[id]
	if !ok {
		return Node{}, false
	}
	return m.spec.Nodes[i], true
}

// Complete reports whether every slot that a key can hash to has an owner. A
// map is not complete while its cluster is forming.
func (m *Map) Complete() bool {
	if m == nil {
		return false
	}
	return !slices.Contains(m.owners[:Slots], 0)
}

// Violation says which invariant (see the package comment) a map or a change
// breaks, and how.
type Violation struct {
	ID     string // SM1 … SM6
	Detail string
	Err    error // ErrStale where that is the reason, else nil
}

func (v *Violation) Error() string { return "shard map: " + v.ID + ": " + v.Detail }

// Unwrap returns the reason that callers may test for.
func (v *Violation) Unwrap() error { return v.Err }

// ErrStale is in the chain of the error of a change that offers something older
// than what the map holds. The map that refused it is right; drop the offer.
var ErrStale = errors.New("older than the current shard map")

func violation(id, format string, args ...any) error {
	return &Violation{ID: id, Detail: fmt.Sprintf(format, args...)}
}

func stale(format string, args ...any) error {
	return &Violation{ID: "SM6", Detail: fmt.Sprintf(format, args...), Err: ErrStale}
}

// check tests SM1 to SM5 on a spec whose records are sorted by arc and whose
// nodes are sorted by id.
func (s *MapSpec) check() error {
	if s.ReplicationFactor < 0 {
		return violation("SM5", "invalid replication factor %d", s.ReplicationFactor)
	}
	if err := s.checkArcs(); err != nil {
		return err
	}
	if err := s.checkReplicas(); err != nil {
		return err
	}
	return s.checkNodes()
}

func (s *MapSpec) checkArcs() error {
	shards := make(map[ShardID]Arc, len(s.Records))
	for i, rec := range s.Records {
		if !rec.Arc.Valid() {
			return violation("SM1", "shard %d: slot range %v is empty or out of bounds", rec.Shard, rec.Arc)
		}
		if system := rec.Shard == SystemShard; system != (rec.Arc == SystemArc) || system != rec.Arc.Overlaps(SystemArc) {
			return violation("SM1", "shard %d owns %v, but %v is reserved for shard %d, which has no other slots",
				rec.Shard, rec.Arc, SystemArc, SystemShard)
		}
		if i > 0 && s.Records[i-1].Arc.Overlaps(rec.Arc) {
			before := s.Records[i-1]
			return violation("SM2", "shard %d %v and shard %d %v share slots", before.Shard, before.Arc, rec.Shard, rec.Arc)
		}
		if rec.Shard == 0 {
			return violation("SM3", "the shard descriptor for %v has shard id 0", rec.Arc)
		}
		if arc, taken := shards[rec.Shard]; taken {
			return violation("SM3", "shard %d owns both %v and %v", rec.Shard, arc, rec.Arc)
		}
		shards[rec.Shard] = rec.Arc
	}
	return nil
}

func (s *MapSpec) checkReplicas() error {
	holders := make(map[ReplicaID]ShardID, 3*len(s.Records))
	for _, rec := range s.Records {
		for i, r := range rec.Replicas {
			if r.ID == 0 {
				return violation("SM3", "shard %d: replica on node %s has id 0", rec.Shard, r.Node.Short())
			}
			if other, taken := holders[r.ID]; taken {
				return violation("SM3", "shards %d and %d both list replica %d", other, rec.Shard, r.ID)
			}
			holders[r.ID] = rec.Shard
			if r.Node == "" {
				return violation("SM4", "shard %d: replica %d has no node", rec.Shard, r.ID)
			}
			if r.Role != Voter && r.Role != Learner {
				return violation("SM4", "shard %d: replica %d has %v", rec.Shard, r.ID, r.Role)
			}
			for _, q := range rec.Replicas[:i] {
				if q.Node == r.Node {
					return violation("SM4", "shard %d: replicas %d and %d are both on node %s",
						rec.Shard, q.ID, r.ID, r.Node.Short())
				}
			}
		}
	}
	return nil
}

func (s *MapSpec) checkNodes() error {
	for i, node := range s.Nodes {
		if node.ID == "" {
			return violation("SM5", "node %q at %q has no id", node.Name, node.Address)
		}
		if i > 0 && s.Nodes[i-1].ID == node.ID {
			return violation("SM5", "node %s is registered twice", node.ID.Short())
		}
	}
	return nil
}

// Cordoned reports whether a node is a member and is cordoned.
func (m *Map) Cordoned(id NodeID) bool {
	node, _ := m.Node(id)
	return node.Cordoned()
}
