package recovery

import (
	"fmt"
	"slices"

	adminv1 "github.com/ringfort/ringfort/api/admin/v1"
	kvv1 "github.com/ringfort/ringfort/api/kv/v1"
	"github.com/ringfort/ringfort/api/wire"
	"github.com/ringfort/ringfort/internal/kverr"
	"github.com/ringfort/ringfort/shardmap"
)

// Request asks to recreate a shard. The fields are those of adminv1.RecreateShardRequest.
type Request struct {
	Shard           shardmap.ShardID
	Confirm         bool
	DiscardReplicas bool
	MinVersion      uint64
	Restoring       string
}

// Outcome says what a request did, or would do. The fields are those of
// adminv1.RecreateShardResponse.
type Outcome struct {
	Slots       shardmap.Arc
	NewShard    shardmap.ShardID
	AlreadyDone bool
	Node        shardmap.Node
	Unreachable []shardmap.Node
	Warnings    []string
}

// ToProto returns the message of an outcome.
func (o Outcome) ToProto() *adminv1.RecreateShardResponse {
	pb := &adminv1.RecreateShardResponse{
		Slots: &kvv1.Arc{From: uint32(o.Slots.From), To: uint32(o.Slots.To)}, NewShard: uint64(o.NewShard),
		AlreadyDone: o.AlreadyDone, Node: wire.NodeToProto(o.Node), Warnings: o.Warnings,
	}
	for _, node := range o.Unreachable {
		pb.Unreachable = append(pb.Unreachable, wire.NodeToProto(node))
	}
	return pb
}

func (o *Outcome) warn(format string, args ...any) {
	o.Warnings = append(o.Warnings, fmt.Sprintf(format, args...))
}

// plan checks that a shard is lost (RC1), and chooses the node for its replacement.
func (s *Survey) plan(lost shardmap.Record, discard bool) (out Outcome, err error) {
	if s.hasQuorum(lost) {
		return out, kverr.New(kverr.Conflict, "shard %d has a quorum, so it cannot be recreated: see kvctl shard show %[1]d", lost.Shard)
	}
	out = Outcome{Slots: lost.Arc, Unreachable: s.Unreachable}
	for node, r := range s.replicas() {
		switch {
		case !r.Record.Arc.Overlaps(lost.Arc):
		case r.Readable && !discard:
			return out, kverr.New(kverr.Conflict, "node %s still has data of shard %d: run kvctl shard recover %d to keep it. "+
				"If that is refused, save the data with kvctl export --partial --level any, then add --discard-replicas", node.Name, lost.Shard, r.Record.Shard)
		case r.Readable:
			out.warn("The readable replica on %s is discarded.", node.Name)
		case r.Version > 0:
			out.warn("The quarantined replica on %s is discarded. Until then, kvnode dump may be able to save its keys.", node.Name)
		}
	}
	out.Node, err = s.target(lost)
	return out, err
}

// target chooses the member for the first replica. It avoids nodes that would have to delete old
// data, then draining and cordoned nodes, then full ones. The same survey gives the same choice on
// every node.
func (s *Survey) target(lost shardmap.Record) (best shardmap.Node, err error) {
	var lowest []int
	for _, inv := range s.Survivors {
		node, usable := s.Map.Node(inv.Node.ID)
		old, draining := 0, 0
		if node.Draining || node.Cordoned() {
			draining = 1
		}
		for _, r := range inv.Replicas {
			if r.Record.Arc.Overlaps(lost.Arc) {
				old++
				// A neighbour that has yet to apply a split keeps these slots occupied.
				usable = usable && (lost.Arc.Contains(r.Record.Arc.From) || s.Map.Fenced(r.Record))
			}
		}
		if cost := []int{old, draining, len(inv.Replicas)}; usable && (lowest == nil || slices.Compare(cost, lowest) < 0) {
			best, lowest = inv.Node, cost
		}
	}
	if lowest == nil {
		return best, kverr.New(kverr.Conflict, "no reachable member can take the slots of shard %d: recover or recreate the shard before it, or add a node", lost.Shard)
	}
	return best, nil
}
