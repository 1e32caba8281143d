package health

import (
	"cmp"
	"slices"
	"time"

	adminv1 "github.com/ringfort/ringfort/api/admin/v1"
	"github.com/ringfort/ringfort/shardmap"
)

// StateQuarantined is the state of a replica that is stopped because its data cannot be trusted.
const StateQuarantined = "quarantined"

const (
	roleVoter    = "voter"
	phaseServing = "serving"
	phaseRemoved = "removed"
)

// Report is the state of a cluster and its diagnosis. Its JSON form is the output of
// kvctl cluster status -o json.
type Report struct {
	ClusterID string    `json:"cluster_id"`
	MapEpoch  uint64    `json:"map_epoch"`
	Factor    uint32    `json:"replication_factor"`
	Healthy   bool      `json:"healthy"`
	Problems  []Problem `json:"problems"` // errors; empty when healthy
	Warnings  []Problem `json:"warnings"`
	Nodes     []Node    `json:"nodes"`
	Shards    []Shard   `json:"shards"`
	Leaders   []Leader  `json:"leaders"`
	Restoring string    `json:"restoring,omitempty"` // the backup of which it has a part only
	Upgrading bool      `json:"-"`                   // some nodes know a higher level than the cluster has
	Level     uint32    `json:"-"`                   // the cluster version

	Backups *Backups `json:"backups,omitempty"` // nil without a schedule
	History *History `json:"history,omitempty"`

	Standby    *Standby    `json:"standby,omitempty"`     // nil if the cluster has always been a primary
	DeleteJobs []DeleteJob `json:"delete_jobs,omitempty"` // those that are running
	Reshard    *Reshard    `json:"reshard,omitempty"`     // nil unless one is running

	SharedRestore *SharedRestore `json:"shared_restore,omitempty"` // nil unless several processes share a restore

	LastSplit *LastSplit `json:"last_split,omitempty"` // nil if the cluster has never split a shard by itself

	Eviction *Eviction `json:"eviction,omitempty"` // nil unless a quota is set to evict

	quotas *adminv1.QuotaSummary
}

// Shard returns the shard with the given ID, or nil.
func (s *Report) Shard(id uint64) *Shard {
	for i := range s.Shards {
		if s.Shards[i].ID == id {
			return &s.Shards[i]
		}
	}
	return nil
}

// node returns the node with the given ID. An unknown node is unreachable and has no name.
func (s *Report) node(id string) Node {
	if i := slices.IndexFunc(s.Nodes, func(n Node) bool { return n.ID == id }); i >= 0 {
		return s.Nodes[i]
	}
	return Node{NodeRef: NodeRef{ID: id}}
}

func (s *Report) servingNodes() (count int) {
	for _, n := range s.Nodes {
		if n.Serving() {
			count++
		}
	}
	return count
}

// NodeRef names a node.
type NodeRef struct {
	Name    string `json:"name"`
	ID      string `json:"id"`
	Address string `json:"address"`
	label   string // instead of a name that another node has too
}

// Label names the node unambiguously in messages.
func (n NodeRef) Label() string { return cmp.Or(n.label, n.Name, shardmap.NodeID(n.ID).Short()) }

// argument names the node unambiguously in a command.
func (n NodeRef) argument() string {
	if n.label != "" {
		return shardmap.NodeID(n.ID).Short()
	}
	return n.Label()
}

// Node is the state of one node.
type Node struct {
	NodeRef
	GossipAddress string `json:"gossip_address"`
	Zone          string `json:"zone,omitempty"`
	Reachable     bool   `json:"reachable"`
	Alive         bool   `json:"alive"`
	Version       string `json:"version"`
	MapEpoch      uint64 `json:"map_epoch"`
	Replicas      uint32 `json:"replicas"`
	Leaders       uint32 `json:"leaders"`
	Note          string `json:"note,omitempty"`
	// CordonedUntil is when the node's cordon expires, or zero without one.
	CordonedUntil time.Time `json:"cordoned_until,omitzero"`
	// Unreachable is why the asked node cannot reach it.
	Unreachable string `json:"unreachable,omitempty"`
	reason      adminv1.LinkReason
	refused     bool
	draining    bool
	// The node's own word: zero when it did not answer.
	Phase        string  `json:"phase"`
	AdminAddress string  `json:"admin_address"`
	Uptime       float64 `json:"uptime_s"`
	LogBytes     uint64  `json:"log_bytes"`
	StateBytes   uint64  `json:"state_bytes"`
	Disk
	// Slow is why leaders are kept off the node: "cpu", "disk" or "network". It is empty if they are not.
	Slow string `json:"slow,omitempty"`
	// Lateness is how late its timers have recently been.
	Lateness float64 `json:"lateness_s,omitempty"`
	// ClockOffset is how far its clock is ahead of most other nodes, or behind if negative; 0 within a second.
	ClockOffset float64 `json:"clock_offset_s,omitempty"`
	// Its own connections to other nodes.
	Links  uint32       `json:"links_up"`
	Broken []BrokenLink `json:"links_down"`
	// Impaired are those of its working links that are slow or lack gossip.
	Impaired []ImpairedLink `json:"links_impaired,omitempty"`
	// RoundTrip is the longest average of its working links, and LinkFailures counts the failures of all.
	RoundTrip    float64 `json:"round_trip_s,omitempty"`
	LinkFailures uint64  `json:"link_failures,omitempty"`
	// Settings are those that should be equal on all nodes, by flag name.
	Settings    map[string]string `json:"settings,omitempty"`
	certificate *adminv1.Certificate

	SetAside []SetAside   `json:"set_aside,omitempty"`
	History  *NodeHistory `json:"history,omitempty"`

	refusedScans, refusedWatches string // why, if a limit has done so recently
	refusedCommands              string // the latest, if Redis commands keep being too large
	flow                         nodeFlow
}

// Serving reports whether the node answers as a member of the cluster.
func (n Node) Serving() bool { return n.Phase == phaseServing }

// Shard is the state of one shard.
type Shard struct {
	ID          uint64     `json:"id"`
	System      bool       `json:"system"`
	From        uint32     `json:"from"` // slots [from, to)
	To          uint32     `json:"to"`
	ArcEpoch    uint64     `json:"arc_epoch"`
	MemberEpoch uint64     `json:"member_epoch"`
	Leader      *NodeRef   `json:"leader"` // null when none is known
	Ready       bool       `json:"ready"`
	Term        uint64     `json:"term"`
	Applied     uint64     `json:"applied"`
	Commit      uint64     `json:"commit"`
	NoQuorum    float64    `json:"no_quorum_s"`
	Since       *time.Time `json:"no_quorum_since"` // by this machine's clock; null while there is one
	Replicas    []Replica  `json:"replicas"`
	Load        *Load      `json:"load,omitempty"` // set by AddLoads
	Locks       *Locks     `json:"locks,omitempty"`
	// HistoryReach is how far back its best replica has all changes, if that is known.
	HistoryReach *float64 `json:"history_reach_s,omitempty"`

	absorbed   bool   // a reshard has just merged it into its neighbor, which the map does not show yet
	dataBytes  uint64 // of its largest replica; 0 if none has been measured
	divergence *adminv1.Verification
	diverged   []string // IDs of nodes with a diverged replica, which may no longer be a member
}

// voters returns the node IDs of the shard's voters.
func (s Shard) voters() (ids []string) {
	for _, r := range s.Replicas {
		if r.Role == roleVoter {
			ids = append(ids, r.NodeID)
		}
	}
	return ids
}

// Replica is the state of one member of a shard.
type Replica struct {
	ID      uint64 `json:"id"`
	Node    string `json:"node"` // name
	label   string // as of NodeRef
	NodeID  string `json:"node_id"`
	Role    string `json:"role,omitempty"`
	State   string `json:"state"` // as raft says; empty when the node did not answer
	Applied uint64 `json:"applied"`

	Commit     uint64  `json:"commit"`
	Term       uint64  `json:"term"`
	FirstIndex uint64  `json:"first_index"`
	LastIndex  uint64  `json:"last_index"`
	LogBytes   *uint64 `json:"log_bytes"` // null when the node does not know
	Ready      bool    `json:"ready"`     // leads and serves, or follows a leader
	Queued     uint64  `json:"queued_writes"`
	QueuedSize uint64  `json:"queued_bytes"`
	Requests   uint64  `json:"request_records"`
	Clients    uint64  `json:"request_clients"`
	Problem    string  `json:"problem"`  // in words; empty when nothing is wrong
	Lagging    bool    `json:"lagging"`  // a voter that has not caught up with its leader; Problem says how
	Indexing   bool    `json:"indexing"` // the key index does not cover it yet

	HistoryReach *float64 `json:"history_reach_s,omitempty"`

	progress
	inTransit bool // absent only because a move has just removed it or a split is creating it
}

// NodeName is the name of the replica's node, or what there is instead of one.
func (r Replica) NodeName() string { return cmp.Or(r.Node, shardmap.NodeID(r.NodeID).Short()) }

// Label names the replica's node unambiguously in messages.
func (r Replica) Label() string { return cmp.Or(r.label, r.NodeName()) }

// Leader names the node that leads a shard.
type Leader struct {
	Shard uint64 `json:"shard"`
	NodeRef
}
