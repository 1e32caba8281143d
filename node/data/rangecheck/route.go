package rangecheck

import (
	"cmp"
	"context"
	"slices"
	"sync"
	"time"

	"github.com/ringfort/ringfort/internal/fanout"
	"github.com/ringfort/ringfort/internal/keyrange"
	"github.com/ringfort/ringfort/internal/kverr"
	"github.com/ringfort/ringfort/shardmap"
)

// This file divides a check among nodes.

// nodeTimeout is how long a node may take before another is asked.
const nodeTimeout = 2 * time.Second

// suspectFor is how long a node that has failed is the last choice.
const suspectFor = 5 * time.Second

var errNoReplica = kverr.New(kverr.Unavailable, "no replica could confirm that it is up to date")

// share is the slots that one node checks.
type share struct {
	node  shardmap.NodeID
	slots []shardmap.Arc
	// standsIn is set if it is asked instead of a leader only so that fewer nodes take part.
	standsIn bool
	// leads is a shard of such a node. Its next election shows soonest that the node hangs.
	leads shardmap.ShardID
}

// round has each slot of the conditions checked once.
func (c *Checker) round(ctx context.Context, req *Request) (Result, error) {
	if req.viewed != nil { // the replica that has the view needs no quorum
		return c.checkShare(ctx, req, share{node: c.opts.Self, slots: []shardmap.Arc{req.Conditions[0].Slots}}, nil)
	}
	req.turn = c.turns.Add(1)
	slots := slices.Clone(req.WindowSlots)
	for _, cond := range req.Conditions {
		slots = append(slots, cond.Slots)
		// Each range of slots costs a pass over the history, so many are checked as whole shards.
		if rec, known := c.opts.Map().Lookup(cond.Slots.From); known && len(req.Conditions) > keyrange.FewRanges {
			slots = append(slots, rec.Arc)
		}
	}
	return c.checkSlots(ctx, req, keyrange.Union(slots), nil, errNoReplica)
}

// checkSlots asks the nodes that have not been tried. cause is why the last one has failed.
func (c *Checker) checkSlots(ctx context.Context, req *Request, slots []shardmap.Arc, tried []shardmap.NodeID, cause error) (res Result, _ error) {
	var shares []share
	leading := sync.OnceValue(c.leadingNodes)
	for _, rest := range slots {
		for rest.From < rest.To {
			rec, known := c.opts.Map().Lookup(rest.From)
			spansShards := slots[0].From < rec.Arc.From || slots[len(slots)-1].To > rec.Arc.To
			var preferred []shardmap.NodeID
			if spansShards && !req.askLeaders {
				preferred = c.fewestNodes(rec, shares, leading(), req.turn)
			}
			node := c.choose(rec, preferred, tried)
			if !known || node == "" || ctx.Err() != nil {
				e := kverr.New(kverr.Unavailable, "could not check the range in shard %d: %v; see kvctl cluster status", rec.Shard, cause)
				e.Shard = uint64(rec.Shard)
				return res, e
			}
			i := slices.IndexFunc(shares, func(s share) bool { return s.node == node })
			if i < 0 {
				i, shares = len(shares), append(shares, share{node: node})
			}
			shares[i].slots = append(shares[i].slots, shardmap.Arc{From: rest.From, To: min(rest.To, rec.Arc.To)})
			if node != c.opts.Self && slices.Contains(preferred, node) && node != c.opts.Leaders.Leader(rec.Shard).Node {
				shares[i].standsIn = true
				shares[i].leads = leading()[node]
			}
			rest.From = rec.Arc.To
		}
	}
	if len(shares) == 1 {
		return c.checkShare(ctx, req, shares[0], tried)
	}
	results, errs := fanout.Try(fanout.AtOnce, shares, func(s share) (Result, error) { return c.checkShare(ctx, req, s, tried) })
	for _, r := range results {
		res.add(r)
	}
	if res.Verdict == Changed {
		return res, nil
	}
	return res, cmp.Or(errs...)
}

// checkShare asks one node, and then others for the slots that it has not checked.
func (c *Checker) checkShare(ctx context.Context, req *Request, s share, tried []shardmap.NodeID) (res Result, err error) {
	if s.node == c.opts.Self {
		res, err = c.checkReplicas(ctx, req, s.slots)
	} else {
		res, err = c.checkOnPeer(ctx, req, s)
	}
	if res.Verdict == Changed || kverr.KindOf(err) == kverr.Invalid {
		return res, err
	}
	if res.Verdict == Compacted && s.standsIn { // A follower that has just caught up has less history.
		again := *req
		again.askLeaders = true
		other, err := c.checkSlots(ctx, &again, s.slots, tried, errNoReplica)
		other.HistoryBytes += res.HistoryBytes
		return other, err
	}
	rest := s.slots
	for _, done := range res.checked {
		rest = without(rest, done.Arc)
	}
	if len(rest) == 0 {
		return res, nil
	}
	if ctx.Err() != context.Canceled {
		c.failed.Add(s.node, suspectFor)
	}
	other, err := c.checkSlots(ctx, req, rest, append(slices.Clip(tried), s.node), cmp.Or[error](err, errNoReplica))
	res.add(other)
	return res, err
}

// leadingNodes returns one data shard of each node that leads any. Another node may have been deposed because
// it hangs, which a check should not have to find out again.
func (c *Checker) leadingNodes() map[shardmap.NodeID]shardmap.ShardID {
	leading := make(map[shardmap.NodeID]shardmap.ShardID)
	for _, rec := range c.opts.Map().Records() {
		if rec.Shard != shardmap.SystemShard {
			leading[c.opts.Leaders.Leader(rec.Shard).Node] = rec.Shard
		}
	}
	return leading
}

// fewestNodes returns the voters of a shard that are asked anyway, and then the one whose turn it is.
// Asking each shard's leader instead would involve every node in every check.
func (c *Checker) fewestNodes(rec shardmap.Record, shares []share, leading map[shardmap.NodeID]shardmap.ShardID, turn uint64) (nodes []shardmap.NodeID) {
	var voters []shardmap.NodeID
	for _, r := range rec.Replicas {
		slow := c.opts.SlowNode != nil && c.opts.SlowNode(r.Node)
		if r.Role == shardmap.Voter && !slow && !c.opts.Map().Cordoned(r.Node) {
			voters = append(voters, r.Node)
		}
	}
	for _, s := range shares {
		if slices.Contains(voters, s.node) {
			nodes = append(nodes, s.node)
		}
	}
	if c.opts.Leaders.Leader(rec.Shard).Node != "" { // A node learns of remote leaders only as it needs them.
		voters = slices.DeleteFunc(voters, func(node shardmap.NodeID) bool { return leading[node] == 0 })
	}
	if len(voters) > 0 {
		nodes = append(nodes, voters[turn%uint64(len(voters))])
	}
	return nodes
}

// choose returns the best untried node with a replica of the shard, or "".
func (c *Checker) choose(rec shardmap.Record, preferred, tried []shardmap.NodeID) (fallback shardmap.NodeID) {
	self := c.opts.Self
	if _, here := rec.On(self); here && !slices.Contains(tried, self) && !c.failed.HasAny(self) {
		return self
	}
	candidates := append(preferred, c.opts.Leaders.Leader(rec.Shard).Node)
	for _, r := range rec.Replicas {
		candidates = append(candidates, r.Node)
	}
	for _, node := range candidates {
		if node == "" || slices.Contains(tried, node) {
			continue
		}
		if !c.failed.HasAny(node) && !c.opts.Leaders.Silent(node) {
			return node
		}
		fallback = cmp.Or(fallback, node)
	}
	return fallback
}

// without returns the slots that are not in gone.
func without(slots []shardmap.Arc, gone shardmap.Arc) (rest []shardmap.Arc) {
	for _, arc := range slots {
		if arc.From < gone.From {
			rest = append(rest, shardmap.Arc{From: arc.From, To: min(arc.To, gone.From)})
		}
		if arc.To > gone.To {
			rest = append(rest, shardmap.Arc{From: max(arc.From, gone.To), To: arc.To})
		}
	}
	return rest
}
