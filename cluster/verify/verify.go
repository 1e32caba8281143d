package verify

import (
	"context"
	"slices"
)

// Replica is one of those to be compared.
type Replica struct {
	ID     uint64
	Node   string // name
	NodeID string
}

// Shard is a shard as the cluster shows it.
type Shard struct {
	ID       uint64
	Leader   string // node id; empty while none is known
	Replicas []Replica
	// From and To are the shard's slots.
	From, To uint32
}

// Has reports whether a slot is known to belong to the shard.
func (s Shard) Has(slot uint32) bool { return s.From <= slot && slot < s.To }

// Taken is a replica's answer.
type Taken struct {
	Index             uint64
	Hash, Keys, Bytes uint64
	IndexDamaged      bool // says nothing about the data
	// Next is the slot after those that were hashed, and End the slot after the shard's last.
	Next, End uint32
}

// sameData reports whether two replicas that were taken at one index are equal.
func (t Taken) sameData(other Taken) bool {
	return t.Hash == other.Hash && t.Keys == other.Keys && t.Bytes == other.Bytes
}

// Cluster is what a verification asks. Safe for concurrent use.
type Cluster interface {
	// Shards are those to be verified, as they are now.
	Shards(context.Context) ([]Shard, error)
	Replicas
}

// Replicas is the part of a Cluster that is needed to compare one shard.
type Replicas interface {
	// Watch has a replica wait for an id, and then hash the range that begins at a slot. When it
	// returns, the replica waits. ErrNothing among its errors means that no more can be had from
	// the node.
	Watch(ctx context.Context, shard Shard, from uint32, r Replica, id [16]byte) (Watch, error)
	// Propose has a node that leads the shard write the entry.
	Propose(ctx context.Context, shard uint64, leader string, id [16]byte) error
	// NewID draws an id.
	NewID() [16]byte
}

// Watch is a wait that has begun; its context ends it.
type Watch interface {
	// Taken waits until the replica's state was taken.
	Taken() error
	// Hashed waits for its hash.
	Hashed() (Taken, error)
}

// Results of a shard.
const (
	Equal      = "equal"
	Different  = "different"
	Incomplete = "incomplete" // those that answered are equal, or fewer than two did
)

// Report is the outcome for all shards.
type Report struct {
	Agree    bool     `json:"agree"`    // no replicas differ
	Complete bool     `json:"complete"` // every replica was compared
	Shards   []Result `json:"shards"`
}

// Result is the outcome for one shard.
type Result struct {
	Shard    uint64          `json:"shard"`
	Result   string          `json:"result"`
	Index    uint64          `json:"index"` // of the entry at which the last range was taken
	Attempts int             `json:"attempts"`
	Problem  string          `json:"problem,omitempty"` // why it is incomplete
	Replicas []ReplicaResult `json:"replicas"`
}

// ReplicaResult is one replica's.
type ReplicaResult struct {
	Replica uint64 `json:"replica"`
	Node    string `json:"node"`
	NodeID  string `json:"node_id"`
	Hash    string `json:"hash,omitempty"` // 16 hexadecimal digits
	Keys    uint64 `json:"keys"`
	Bytes   uint64 `json:"bytes"`
	Problem string `json:"problem,omitempty"`
	// IndexDamaged says that the node's key index was damaged and is being rebuilt.
	IndexDamaged bool `json:"index_damaged,omitempty"`
}

func (r Result) complete() bool {
	return r.Problem == "" && !slices.ContainsFunc(r.Replicas, func(p ReplicaResult) bool { return p.Problem != "" })
}
