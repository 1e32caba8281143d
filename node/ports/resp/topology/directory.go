package topology

import (
	"context"
	"maps"
	"slices"
	"time"

	peerv1 "github.com/ringfort/ringfort/api/peer/v1"
	"github.com/ringfort/ringfort/internal/fanout"
	"github.com/ringfort/ringfort/shardmap"
)

const (
	// maxAge is how long a report counts as current. No node is asked more often.
	maxAge = 200 * time.Millisecond
	// lifetimePerNode, times the number of nodes, is how long a report is used if nothing contradicts it.
	// A node gets no hints about the shards of others, so it has to ask from time to time, but at a
	// rate that does not grow with the cluster.
	lifetimePerNode = 50 * time.Millisecond
	// askTimeout is how long a silent node delays a new topology.
	askTimeout = 300 * time.Millisecond
)

// Options configure a Directory. All are required, except for Self.
type Options struct {
	Self shardmap.NodeID
	Map  func() *shardmap.Map
	// Live returns the nodes that are worth asking, including this one.
	Live func() []shardmap.NodeID
	Ask  func(context.Context, shardmap.NodeID) (*peerv1.LeadershipsResponse, error)
	// Hint returns the newest leader of a shard that this node has heard of, if any.
	Hint func(shardmap.ShardID) shardmap.LeaderHint
	// Learn is told each leader that was found.
	Learn func(shardmap.LeaderHint)
	Now   func() time.Duration // monotonic
}

// report is what a node has said. The response is nil if it has not answered.
type report struct {
	*peerv1.LeadershipsResponse
	at    time.Duration
	epoch uint64 // of this node's map at that time
}

func (r report) hints(node shardmap.NodeID) (hints []shardmap.LeaderHint) {
	for _, l := range r.GetLeaderships() {
		hints = append(hints, shardmap.LeaderHint{Shard: shardmap.ShardID(l.Shard), Term: l.Term, Node: node})
	}
	return hints
}

// Directory finds the current topology. It is safe for concurrent use.
type Directory struct {
	opts Options

	// turn has capacity 1. It is held while nodes are asked, so that concurrent callers share the result.
	turn    chan struct{}
	live    []shardmap.NodeID // sorted
	reports map[shardmap.NodeID]report
	current *Topology
	checked time.Duration // when Current last looked for outdated reports
}

// NewDirectory returns a directory that has asked nobody yet.
func NewDirectory(opts Options) *Directory {
	return &Directory{opts: opts, turn: make(chan struct{}, 1), reports: make(map[shardmap.NodeID]report)}
}

// Current returns a recent topology.
func (d *Directory) Current(ctx context.Context) *Topology {
	d.turn <- struct{}{}
	defer func() { <-d.turn }()
	m := d.opts.Map()
	if d.current != nil && d.current.Epoch == m.Epoch() && d.opts.Now()-d.checked < maxAge {
		return d.current
	}
	began := d.opts.Now()
	d.updateLive()
	d.current = build(m, d.reports)
	for range 2 { // the first answers may show that a leader has stepped down
		d.ask(ctx, m, d.outdated(m), began)
	}
	d.checked = d.opts.Now()
	return d.current
}

// Confirm returns the node that a hint names, if that node has just said that it leads the shard. It
// asks no other node.
func (d *Directory) Confirm(ctx context.Context, hint shardmap.LeaderHint) *Primary {
	d.turn <- struct{}{}
	defer func() { <-d.turn }()
	if now := d.opts.Now(); !d.answeredSince(hint.Node, now-maxAge) {
		d.updateLive()
		if !d.isLive(hint.Node) {
			return nil
		}
		d.ask(ctx, d.opts.Map(), []shardmap.NodeID{hint.Node}, now)
		d.checked = now - maxAge // Current must complete the topology
	}
	return d.current.Confirmed(hint)
}

// updateLive includes all nodes if the live ones are no majority. Gossip alone may have failed then, which
// must not make this node give up its Sentinel clients.
func (d *Directory) updateLive() {
	d.live = slices.Compact(slices.Sorted(slices.Values(d.opts.Live())))
	if all := d.opts.Map().Nodes(); len(d.live) <= len(all)/2 {
		for _, node := range all {
			d.live = append(d.live, node.ID)
		}
		slices.Sort(d.live)
		d.live = slices.Compact(d.live)
	}
	maps.DeleteFunc(d.reports, func(node shardmap.NodeID, _ report) bool { return !d.isLive(node) })
}

func (d *Directory) isLive(node shardmap.NodeID) bool {
	_, found := slices.BinarySearch(d.live, node)
	return found
}

// answeredSince reports whether a node has answered, or failed to, after a time.
func (d *Directory) answeredSince(node shardmap.NodeID, since time.Duration) bool {
	r, asked := d.reports[node]
	return asked && r.at > since
}

// outdated returns the nodes whose reports are missing, have expired, or are in doubt.
func (d *Directory) outdated(m *shardmap.Map) []shardmap.NodeID {
	nodes := []shardmap.NodeID{d.opts.Self} // commands such as DBSIZE rely on it, and it costs nothing
	expired := d.opts.Now() - time.Duration(len(d.live))*lifetimePerNode
	for _, node := range d.live {
		if r := d.reports[node]; r.LeadershipsResponse == nil || r.at <= expired {
			nodes = append(nodes, node)
		}
	}
	for _, record := range m.Records() {
		known, hint := d.current.leaders[record.Shard], d.opts.Hint(record.Shard)
		if hint.Term > known.Term {
			nodes = append(nodes, hint.Node)
		}
		if known.Node == "" && record.Shard != shardmap.SystemShard {
			for _, r := range record.Replicas {
				nodes = append(nodes, r.Node)
			}
		}
	}
	slices.Sort(nodes)
	return slices.Compact(nodes)
}

// ask updates the reports of those of the nodes that are live and were not asked shortly before now.
func (d *Directory) ask(ctx context.Context, m *shardmap.Map, nodes []shardmap.NodeID, now time.Duration) {
	nodes = slices.DeleteFunc(nodes, func(node shardmap.NodeID) bool { return !d.isLive(node) || d.answeredSince(node, now-maxAge) })
	if len(nodes) == 0 {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, askTimeout)
	defer cancel()
	// A node that does not answer is left out.
	responses, _ := fanout.Try(fanout.AtOnce, nodes, func(node shardmap.NodeID) (*peerv1.LeadershipsResponse, error) {
		return d.opts.Ask(ctx, node)
	})
	for i, node := range nodes {
		d.reports[node] = report{responses[i], d.opts.Now(), m.Epoch()}
		for _, hint := range d.reports[node].hints(node) {
			d.opts.Learn(hint)
		}
	}
	d.current = build(m, d.reports)
}
