package node

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	"google.golang.org/grpc"

	adminv1 "github.com/ringfort/ringfort/api/admin/v1"
	peerv1 "github.com/ringfort/ringfort/api/peer/v1"
	"github.com/ringfort/ringfort/api/wire"
	"github.com/ringfort/ringfort/internal/kverr"
	"github.com/ringfort/ringfort/node/registry"
	"github.com/ringfort/ringfort/raftstore/state"
	"github.com/ringfort/ringfort/shardmap"
)

// This file merges a shard with its right neighbour: on the node that leads the system shard what
// is done in which order, and on all nodes their part of it. Package raftstore says why the steps
// are safe in any order, and where they may stop.

// readyTimeout is how long a node may take to say that it has the frozen shard on its disk. Nobody
// can use the shard's keys meanwhile.
const readyTimeout = 3 * time.Second

// MergeShard implements adminv1.AdminServer.
func (s adminService) MergeShard(ctx context.Context, req *adminv1.MergeShardRequest) (*adminv1.MergeShardResponse, error) {
	system, giveBack, err := s.n.takeSystemTurn(ctx)
	if err != nil {
		return nil, err
	}
	defer giveBack()
	rec, merged, err := s.n.mergeShard(ctx, system, shardmap.ShardID(req.GetShard()), shardmap.ShardID(req.GetRight()), req.GetDryRun())
	if err != nil {
		return nil, err
	}
	if merged {
		s.n.wantShards(ctx, system, -1)
	}
	return &adminv1.MergeShardResponse{Record: wire.RecordToProto(rec)}, nil
}

// mergeShard has a shard take in its right neighbour, and returns its record, and whether it was not
// so before. wanted is the neighbour that the caller means, 0 for whatever it is. The caller has the
// turn.
//
// The merge is written down before the neighbour is frozen: whoever leads the system shard next
// finishes it, or takes it back.
func (n *Node) mergeShard(ctx context.Context, system systemShard, shard, wanted shardmap.ShardID, dry bool) (rec shardmap.Record, merged bool, err error) {
	if err := n.settleMerge(ctx, system); err != nil {
		return rec, false, fmt.Errorf("an earlier merge is not finished yet: %w", err)
	}
	left, right, err := n.neighbours(ctx, system, shard, wanted)
	if err != nil || right.Shard == 0 {
		return left, false, err
	}
	if err := refuseDiverged(n.clusterStatus(ctx), "merge", left, right); err != nil {
		return rec, false, err
	}
	if left, right, err = n.bringTogether(ctx, system, left, right, dry); err != nil {
		return rec, false, err
	}
	plan := &peerv1.MergeShardRequest{Step: peerv1.MergeStep_MERGE_STEP_CHECK, Left: wire.RecordToProto(left), Right: wire.RecordToProto(right)}
	if (&state.Merge{Left: left, Right: right}).Fits() { // or a dry run has not brought them together
		checking, cancel := context.WithTimeout(ctx, removedTimeout)
		defer cancel()
		if _, err := n.askMerge(checking, left, plan); err != nil {
			return rec, false, err
		}
	}
	if dry {
		left.Arc.To = right.Arc.To
		return left, false, nil
	}
	n.log.Info("merging two shards", "shard", shard, "arc", left.Arc, "neighbour", right.Shard, "to", right.Arc.To)
	entry := registry.MergeEntry(left, right)
	if err := system.propose(ctx, []state.Op{{Kind: state.OpPut, Key: entry.Key, Value: entry.Value, Condition: state.IfAbsent}}); err != nil {
		return rec, false, err
	}
	plan.Step = peerv1.MergeStep_MERGE_STEP_FREEZE
	freezing, cancel := context.WithTimeout(ctx, readyTimeout)
	defer cancel()
	if _, err = n.askMerge(freezing, right, plan); err == nil {
		err = n.allReady(ctx, left, plan)
	}
	step := peerv1.MergeStep_MERGE_STEP_COMMIT
	if err != nil {
		step = peerv1.MergeStep_MERGE_STEP_ABORT
	}
	// The shard is frozen until this is done, also when the caller has gone.
	ending, cancel := context.WithTimeout(context.WithoutCancel(ctx), stepTimeout)
	defer cancel()
	rec, err = n.endMerge(ending, system, left, right, step, err)
	return rec, err == nil, err
}

// wantShards notes that an operator wants more shards, or fewer, than there were.
func (n *Node) wantShards(ctx context.Context, system systemShard, more int64) {
	if err := system.propose(ctx, []state.Op{{Kind: state.OpAdd, Key: registry.WantedShardsKey(), Delta: more}}); err != nil {
		n.log.Warn("how many shards are wanted was not written down", "error", err)
	}
}

// neighbours are a shard and the one behind it. The second is none if that was merged already.
//
// The map may lack what a split has made of either. It would lack that for good once they are
// merged, so such a split is finished first.
func (n *Node) neighbours(ctx context.Context, system systemShard, shard, wanted shardmap.ShardID) (left, right shardmap.Record, err error) {
	for range 2 { // the second time nothing is left to finish
		m, err := registry.Build(system.group.ScanLocal)
		if err != nil {
			return left, right, err
		}
		if left, right, err = neighboursIn(m, shard, wanted); err != nil || right.Shard == 0 {
			return left, right, err
		}
		for _, rec := range []shardmap.Record{left, right} {
			if _, _, err := n.settleSplit(ctx, system, m, rec); err != nil {
				return left, right, err
			}
		}
	}
	return left, right, nil
}

func neighboursIn(m *shardmap.Map, shard, wanted shardmap.ShardID) (left, right shardmap.Record, err error) {
	left, known := m.Shard(shard)
	if !known || shard == shardmap.SystemShard {
		return left, right, kverr.New(kverr.Invalid, "there is no shard %d that could take in another", shard)
	}
	if _, there := m.Shard(wanted); wanted != 0 && !there {
		return left, right, nil
	}
	if left.Arc.To >= shardmap.Slots {
		return left, right, kverr.New(kverr.Invalid, "shard %d has the last slots, and no neighbour behind it: name the shard before it", shard)
	}
	right, _ = m.Lookup(left.Arc.To)
	if wanted != 0 && right.Shard != wanted {
		return left, right, kverr.New(kverr.Conflict, "shard %d is not the one behind shard %d, that is shard %d: kvctl cluster shards has their slots", wanted, shard, right.Shard)
	}
	return left, right, nil
}

// bringTogether has all replicas of two shards on the same nodes, and asks these whether they have
// them. With dry nothing moves.
func (n *Node) bringTogether(ctx context.Context, system systemShard, left, right shardmap.Record, dry bool) (_, _ shardmap.Record, err error) {
	factor := n.maps.Map().ReplicationFactor()
	for _, rec := range []*shardmap.Record{&left, &right} {
		asking, cancel := context.WithTimeout(ctx, removedTimeout)
		*rec, _, err = n.changeMembers(asking, *rec, &peerv1.ChangeMembersRequest{})
		cancel()
		if err != nil {
			return left, right, err
		}
		if _, moving := learnerBeside(*rec, ""); moving || len(rec.Replicas) != factor {
			return left, right, kverr.New(kverr.Conflict, "shard %d has %d replicas, and %d that vote are wanted: a move of it is not finished; repeat that first", rec.Shard, len(rec.Replicas), factor)
		}
	}
	for _, r := range right.Replicas {
		if holdsAny(left, r.Node) || dry {
			continue
		}
		for _, to := range left.Replicas {
			if holdsAny(right, to.Node) {
				continue
			}
			done, err := n.move(ctx, system, right.Shard, r.Node, to.Node)
			if right = done.record; err != nil {
				return left, right, fmt.Errorf("shard %d has to be on the nodes of shard %d first: %w", right.Shard, left.Shard, err)
			}
			break
		}
	}
	for _, rec := range []shardmap.Record{left, right} {
		for _, r := range rec.Replicas {
			if _, err := n.prepareReplica(ctx, r.Node, rec); err != nil {
				return left, right, kverr.New(kverr.Unavailable, "shard %d is not merged while one of its replicas is missing, that of node %s: %w", rec.Shard, r.Node.Short(), err)
			}
		}
	}
	return left, right, nil
}

// allReady returns once every node has the frozen shard on its disk.
func (n *Node) allReady(ctx context.Context, left shardmap.Record, plan *peerv1.MergeShardRequest) error {
	errs := make([]error, len(left.Replicas))
	var asked sync.WaitGroup
	for i, r := range left.Replicas {
		asked.Go(func() {
			req := &peerv1.MergeShardRequest{ClusterId: n.clusterID(), Step: peerv1.MergeStep_MERGE_STEP_READY, Left: plan.Left, Right: plan.Right}
			_, errs[i] = ask(ctx, n.rpc, r.Node, readyTimeout, wire.Unsent, peerv1.PeerClient.MergeShard, req)
		})
	}
	asked.Wait()
	return errors.Join(errs...)
}

// endMerge has the left shard's log decide, and does what follows from that, whoever calls. why is
// what keeps them from being merged, if it is known.
func (n *Node) endMerge(ctx context.Context, system systemShard, left, right shardmap.Record, step peerv1.MergeStep, why error) (rec shardmap.Record, err error) {
	plan := &peerv1.MergeShardRequest{Step: step, Left: wire.RecordToProto(left), Right: wire.RecordToProto(right)}
	if step == peerv1.MergeStep_MERGE_STEP_COMMIT {
		committing, cancel := context.WithTimeout(ctx, readyTimeout)
		rec, why = n.askMerge(committing, left, plan)
		cancel()
	}
	if n.maps.Map().Fenced(left) { // it was lost and replaced, which aborts the merge
		rec = left
	} else if step != peerv1.MergeStep_MERGE_STEP_COMMIT || why != nil {
		plan.Step = peerv1.MergeStep_MERGE_STEP_ABORT
		if rec, err = n.askMerge(ctx, left, plan); err != nil {
			return rec, errors.Join(why, err)
		}
	}
	if rec.Arc.Contains(right.Arc.From) {
		if err := n.forgetMerge(ctx, system, rec); err != nil {
			return rec, err
		}
		n.note(ctx, system, &adminv1.Event{Kind: eventMerged, Shard: uint64(left.Shard), Detail: fmt.Sprintf("it has the slots of shard %d, from %d to %d", right.Shard, right.Arc.From, right.Arc.To-1)})
		return rec, nil
	}
	plan.Step = peerv1.MergeStep_MERGE_STEP_THAW
	thawed := right
	if !n.maps.Map().Fenced(right) {
		thawed, err = n.askMerge(ctx, right, plan)
	}
	if err == nil {
		err = n.forgetMerge(ctx, system, rec, thawed)
	}
	if why == nil {
		why = kverr.New(kverr.Conflict, "the merge was given up")
	}
	if err != nil {
		why = fmt.Errorf("%w; and shard %d is still frozen: %w", why, right.Shard, err)
	}
	return rec, fmt.Errorf("shard %d and shard %d stay apart: %w", left.Shard, right.Shard, why)
}

// forgetMerge brings what came of a merge into the map.
func (n *Node) forgetMerge(ctx context.Context, system systemShard, records ...shardmap.Record) error {
	if err := system.writeRecords(ctx, records...); err != nil {
		return err
	}
	return system.propose(ctx, []state.Op{{Kind: state.OpDelete, Key: registry.MergeKey()}})
}

// settleMerge finishes a merge that was begun and not ended, or takes it back. The caller has the
// turn.
func (n *Node) settleMerge(ctx context.Context, system systemShard) error {
	left, right, err := catalog{n, system}.OpenMerge(ctx)
	if err != nil || left.Shard == 0 {
		return err
	}
	ctx, cancel := context.WithTimeout(ctx, removedTimeout) // others wait for the turn, perhaps with a dead node
	defer cancel()
	if _, err = n.endMerge(ctx, system, left, right, peerv1.MergeStep_MERGE_STEP_ABORT, nil); err == nil {
		return nil
	}
	if still, e := system.has(ctx, registry.MergeKey()); e != nil || still {
		return errors.Join(err, e)
	}
	return nil
}

// settleMergeOf settles the open merge if the shard takes part in it. The outcome of a merge is read
// from the ranges of its two shards, so neither may be split before that.
func (n *Node) settleMergeOf(ctx context.Context, system systemShard, shard shardmap.ShardID) error {
	left, right, err := catalog{n, system}.OpenMerge(ctx)
	if err != nil || left.Shard != shard && right.Shard != shard {
		return err
	}
	return n.settleMerge(ctx, system)
}

// reopenMerge settles the merge of a shard that is frozen although no merge is recorded, as after
// a recovery of the system shard. The caller has the turn.
func (n *Node) reopenMerge(ctx context.Context, system systemShard, m *shardmap.Map, status *adminv1.ClusterStatusResponse) error {
	suspects := make(map[shardmap.NodeID]bool)
	for _, s := range status.GetShards() {
		for _, r := range s.GetReplicas() {
			if r.GetReady() && r.GetProblem() != "" { // being frozen is one such problem
				suspects[shardmap.NodeID(r.GetNodeId())] = true
			}
		}
	}
	for node := range suspects {
		inventory, err := recreator{n}.Inventory(ctx, node)
		if err != nil {
			return err
		}
		for _, r := range inventory.Replicas {
			if now, _ := m.Shard(r.Record.Shard); !r.Lineage.Frozen() || now.ArcEpoch != r.Record.ArcEpoch {
				continue
			}
			if open, err := system.has(ctx, registry.MergeKey()); err != nil || open {
				return err
			}
			entry := registry.MergeEntry(r.Lineage.Merge.Left, r.Lineage.Merge.Right)
			reopen := state.Op{Kind: state.OpPut, Key: entry.Key, Value: entry.Value, Condition: state.IfAbsent}
			if err := system.propose(ctx, []state.Op{reopen}); err != nil {
				return err
			}
			return n.settleMerge(ctx, system)
		}
	}
	return nil
}

// askMerge has a shard's leader take a step.
func (n *Node) askMerge(ctx context.Context, of shardmap.Record, plan *peerv1.MergeShardRequest) (now shardmap.Record, err error) {
	plan.ClusterId = n.clusterID()
	err = n.askLeader(ctx, of, func(ctx context.Context, conn *grpc.ClientConn) error {
		resp, err := peerv1.NewPeerClient(conn).MergeShard(ctx, plan)
		if err == nil {
			now, err = wire.RecordFromProto(resp.GetRecord())
		}
		return err
	})
	return now, err
}

// MergeShard implements peerv1.PeerServer.
func (s peerService) MergeShard(ctx context.Context, req *peerv1.MergeShardRequest) (*peerv1.MergeShardResponse, error) {
	rec, err := s.mergeShard(ctx, req)
	if err != nil {
		return nil, err
	}
	return &peerv1.MergeShardResponse{Record: wire.RecordToProto(rec)}, nil
}

func (s peerService) mergeShard(ctx context.Context, req *peerv1.MergeShardRequest) (rec shardmap.Record, err error) {
	if err := s.n.sameCluster(req.GetClusterId()); err != nil {
		return rec, err
	}
	left, err := wire.RecordFromProto(req.GetLeft())
	if err != nil {
		return rec, err
	}
	right, err := wire.RecordFromProto(req.GetRight())
	if err != nil {
		return rec, err
	}
	m := state.Merge{Left: left, Right: right}
	shard := left.Shard
	switch req.GetStep() {
	case peerv1.MergeStep_MERGE_STEP_READY:
		store := s.n.store.Load()
		if store == nil {
			return rec, kverr.New(kverr.Unavailable, "node %s is starting", s.n.self.Name)
		}
		return right, store.MergeReady(ctx, m)
	case peerv1.MergeStep_MERGE_STEP_CHECK:
	case peerv1.MergeStep_MERGE_STEP_FREEZE:
		m.Step, shard = state.MergeFreeze, right.Shard
	case peerv1.MergeStep_MERGE_STEP_THAW:
		m.Step, shard = state.MergeThaw, right.Shard
	case peerv1.MergeStep_MERGE_STEP_COMMIT:
		m.Step = state.MergeCommit
	case peerv1.MergeStep_MERGE_STEP_ABORT:
		m.Step = state.MergeAbort
	default:
		return rec, kverr.New(kverr.Invalid, "step %d of a merge is not known to this build", req.GetStep())
	}
	g, here := s.n.group(shard)
	if !here || !g.Status().Ready {
		return rec, kverr.New(kverr.NotLeader, "shard %d: node %s does not lead it", shard, s.n.self.Name)
	}
	if req.GetStep() == peerv1.MergeStep_MERGE_STEP_CHECK {
		return left, g.MayMerge(ctx, m)
	}
	if m.Step == state.MergeThaw && s.n.maps.Map().Fenced(left) {
		return g.Thaw(ctx, left, right)
	}
	return g.Merge(ctx, m)
}

// retireTakenIn retires replicas of shards that a neighbour has taken in, where the neighbour has no
// member on this node any more that would see to it. That the map lacks a shard is no reason (F3), but
// a later owner of its first slot is: a shard keeps that for as long as it is there. Another owner
// of the same arc epoch means that a recovery has abandoned the split that made the replica (RC6).
func (n *Node) retireTakenIn(ctx context.Context) (failed error) {
	store, m := n.store.Load(), n.maps.Map()
	for _, g := range store.Groups() {
		rec := g.Record()
		owner, owned := m.Lookup(rec.Arc.From)
		if _, known := m.Shard(rec.Shard); known || !owned || owner.ArcEpoch < rec.ArcEpoch || holdsAny(owner, n.self.ID) || !n.hasAllVoters(owner) {
			continue
		}
		failed = errors.Join(failed, store.Retire(ctx, rec.Shard, g.Replica()))
	}
	return failed
}
