package node

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"google.golang.org/grpc"

	adminv1 "github.com/ringfort/ringfort/api/admin/v1"
	peerv1 "github.com/ringfort/ringfort/api/peer/v1"
	"github.com/ringfort/ringfort/api/wire"
	"github.com/ringfort/ringfort/internal/kverr"
	"github.com/ringfort/ringfort/node/registry"
	"github.com/ringfort/ringfort/shardmap"
)

// This file splits shards: on the node that leads the system shard what is done in which
// order, and on all nodes their part of it.

// SplitShard implements adminv1.AdminServer.
func (s adminService) SplitShard(ctx context.Context, req *adminv1.SplitShardRequest) (*adminv1.SplitShardResponse, error) {
	system, giveBack, err := s.n.takeSystemTurn(ctx)
	if err != nil {
		return nil, err
	}
	defer giveBack()
	before, err := registry.Build(system.group.ScanLocal)
	if err != nil {
		return nil, err
	}
	at := shardmap.Slot(min(req.GetAt(), shardmap.Slots))
	rec, child, err := s.n.splitShard(ctx, system, shardmap.ShardID(req.GetShard()), at, req.GetArcEpoch(), "")
	if err != nil {
		return nil, err
	}
	if _, repeated := before.Shard(child.Shard); !repeated {
		s.n.wantShards(ctx, system, 1)
	}
	return &adminv1.SplitShardResponse{Record: wire.RecordToProto(rec), Child: wire.RecordToProto(child)}, nil
}

// splitShard divides a shard at a slot, or with 0 where about half of its data is on each
// side. on is the arc epoch that the caller wants split, 0 for whatever it is. why is added to
// the event. The caller has the turn.
//
// Nothing is remembered of a split: the shard's own record has the new shard's, so whoever
// repeats one that was cut short goes on where it stopped.
func (n *Node) splitShard(ctx context.Context, system systemShard, shard shardmap.ShardID, at shardmap.Slot, on uint64, why string) (rec, child shardmap.Record, err error) {
	if err := n.settleMergeOf(ctx, system, shard); err != nil {
		return rec, child, fmt.Errorf("an earlier merge of shard %d is not finished yet: %w", shard, err)
	}
	m, err := registry.Build(system.group.ScanLocal)
	if err != nil {
		return rec, child, err
	}
	held, known := m.Shard(shard)
	if !known || shard == shardmap.SystemShard {
		return rec, child, kverr.New(kverr.Invalid, "there is no shard %d that could be split", shard)
	}
	if rec, child, err = n.settleSplit(ctx, system, m, held); err != nil {
		return rec, child, err
	}
	switch {
	case on != 0 && rec.ArcEpoch == on+1 && child.Shard != 0 && (at == 0 || at == child.Arc.From):
		return rec, child, nil
	case on != 0 && rec.ArcEpoch != on:
		return rec, child, kverr.New(kverr.Conflict, "shard %d has other slots by now, %s: look where to split it, and repeat the command", shard, rec.Arc)
	}
	if err := refuseDiverged(n.clusterStatus(ctx), "split", rec); err != nil {
		return rec, child, err
	}
	middle, err := n.readyToSplit(ctx, rec, m.ReplicationFactor())
	if err != nil {
		return rec, child, err
	}
	if at == 0 {
		at = middle
	}
	if at <= rec.Arc.From || at >= rec.Arc.To {
		return rec, child, kverr.New(kverr.Invalid, "shard %d has the slots %s and cannot be split at %d: name one after its first and before its end", shard, rec.Arc, at)
	}
	if child, err = n.planChild(ctx, system, rec, at); err != nil {
		return rec, child, err
	}
	n.log.Info("splitting a shard", "shard", shard, "arc", rec.Arc, "at", at, "new", child.Shard)
	if rec, child, err = n.askSplit(ctx, rec, &child); err != nil {
		return rec, child, err
	}
	if rec, child, err = n.finishSplit(ctx, system, rec, child); err == nil {
		n.note(ctx, system, &adminv1.Event{Kind: eventSplit, Shard: uint64(shard), Detail: fmt.Sprintf("shard %d has the slots from %d on%s", child.Shard, at, why)})
	}
	return rec, child, err
}

// settleSplit finishes a shard's last split, which may have been cut short, and returns the records
// of both parts.
func (n *Node) settleSplit(ctx context.Context, system systemShard, m *shardmap.Map, held shardmap.Record) (rec, child shardmap.Record, err error) {
	if rec, child, err = n.askSplit(ctx, held, nil); err != nil || child.Shard == 0 {
		return rec, child, err
	}
	if told, known := m.Shard(child.Shard); known {
		child = told
	}
	return n.finishSplit(ctx, system, rec, child)
}

// finishSplit waits until the new shard is led: a majority has its data then, and the shard
// may be split again. Then the map gets both.
func (n *Node) finishSplit(ctx context.Context, system systemShard, rec, child shardmap.Record) (shardmap.Record, shardmap.Record, error) {
	ctx, cancel := context.WithTimeout(ctx, stepTimeout)
	defer cancel()
	now, _, err := n.changeMembers(ctx, child, &peerv1.ChangeMembersRequest{})
	if err != nil {
		return rec, now, err
	}
	if now.ArcEpoch == child.ArcEpoch { // a later split of the child is recorded with its own child
		child = now
	}
	return rec, child, system.writeRecords(ctx, rec, child)
}

// fillGaps adds to the map every shard that was split off a shard whose smaller range the map
// already has. Without it, no request for the slots in between could be routed.
func (n *Node) fillGaps(ctx context.Context, system systemShard, m *shardmap.Map) error {
	var errs []error
	for _, rec := range m.Records() {
		if _, owned := m.Lookup(rec.Arc.To); owned || rec.Arc.To >= shardmap.Slots {
			continue
		}
		asking, cancel := context.WithTimeout(ctx, removedTimeout)
		rec, child, err := n.askSplit(asking, rec, nil)
		cancel()
		if err == nil && child.Shard != 0 {
			err = system.writeRecords(ctx, rec, child)
		}
		errs = append(errs, err)
	}
	return errors.Join(errs...)
}

// awaitChild comes before a voter is removed: its log may have a split that it has not applied, and
// be one of two copies of the new shard until that is led (F5). Where the two have parted
// since, it was led, and its later troubles hold up no other.
func (n *Node) awaitChild(ctx context.Context, rec shardmap.Record) error {
	if rec.ArcEpoch == 1 {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, stepTimeout)
	defer cancel()
	_, child, err := n.askSplit(ctx, rec, nil)
	if err != nil || child.ArcEpoch != rec.ArcEpoch { // it may have been merged since
		return err
	}
	if told, known := n.maps.Map().Shard(child.Shard); known {
		child = told
	}
	if child.MemberEpoch > 1 || slices.ContainsFunc(child.Replicas, func(r shardmap.Replica) bool { return !holdsAny(rec, r.Node) }) {
		return nil
	}
	if _, _, err := n.changeMembers(ctx, child, &peerv1.ChangeMembersRequest{}); err != nil {
		return fmt.Errorf("shard %d keeps its replicas until shard %d, which was split off it, has a leader: %w", rec.Shard, child.Shard, err)
	}
	return nil
}

// tellMap brings a shard's record into the map. If the shard was split, and who did that came
// no further, the new shard gets there too, led or not: if it has lost its majority it has to be
// known before it can be recovered.
func (n *Node) tellMap(ctx context.Context, system systemShard, rec shardmap.Record) error {
	if held, _ := n.maps.Map().Shard(rec.Shard); rec.ArcEpoch <= held.ArcEpoch {
		return system.writeRecords(ctx, rec)
	}
	ctx, cancel := context.WithTimeout(ctx, stepTimeout)
	defer cancel()
	rec, child, err := n.askSplit(ctx, rec, nil)
	if err != nil {
		return err
	}
	if child.Shard == 0 { // it was merged
		return system.writeRecords(ctx, rec)
	}
	return system.writeRecords(ctx, rec, child)
}

// readyToSplit asks all whom a split needs, and returns where the shard's middle is. Each
// node must have its replica: those that are missing would be missing twice.
func (n *Node) readyToSplit(ctx context.Context, rec shardmap.Record, factor int) (middle shardmap.Slot, err error) {
	if l, moving := learnerBeside(rec, ""); moving || len(rec.Replicas) != factor {
		return 0, kverr.New(kverr.Conflict, "shard %d has %d replicas, and %d that vote are wanted: a move of it is not finished (learner: %q); repeat that first",
			rec.Shard, len(rec.Replicas), factor, l.Node.Short())
	}
	for _, r := range rec.Replicas {
		resp, err := n.prepareReplica(ctx, r.Node, rec)
		if err != nil {
			return 0, kverr.New(kverr.Unavailable, "shard %d is not split while one of its replicas is missing, that of node %s: %w", rec.Shard, r.Node.Short(), err)
		}
		middle = shardmap.Slot(resp.GetMiddle())
	}
	return middle, nil
}

// prepareReplica is prepareSplit once the replica has applied the shard's last split or merge: what
// one has not followed yet must not be changed again.
func (n *Node) prepareReplica(ctx context.Context, id shardmap.NodeID, rec shardmap.Record) (*peerv1.PrepareSplitResponse, error) {
	for end := time.Now().Add(removedTimeout); ; {
		resp, err := n.prepareSplit(ctx, id, rec.Shard, true)
		if err != nil || resp.GetRecord().GetArcEpoch() >= rec.ArcEpoch {
			return resp, err
		}
		select {
		case <-ctx.Done():
			return nil, ctx.Err()
		case <-time.After(stepPause):
		}
		if time.Now().After(end) {
			return nil, kverr.New(kverr.Unavailable, "it has not followed the last change of the shard's slots")
		}
	}
}

// prepareSplit asks a node about its replica of a shard.
func (n *Node) prepareSplit(ctx context.Context, id shardmap.NodeID, shard shardmap.ShardID, flush bool) (*peerv1.PrepareSplitResponse, error) {
	req := &peerv1.PrepareSplitRequest{ClusterId: n.clusterID(), Shard: uint64(shard), Flush: flush}
	return ask(ctx, n.rpc, id, changeTimeout, wire.Unsent, peerv1.PeerClient.PrepareSplit, req)
}

// planChild is the record of the shard that gets the slots from one on. Its numbers are its
// own for ever, whether the split comes about or not.
func (n *Node) planChild(ctx context.Context, system systemShard, rec shardmap.Record, at shardmap.Slot) (child shardmap.Record, err error) {
	ids := catalog{n, system}
	child = shardmap.Record{Arc: shardmap.Arc{From: at, To: rec.Arc.To}, ArcEpoch: rec.ArcEpoch + 1, MemberEpoch: 1}
	if child.Shard, err = ids.NewShardID(ctx); err != nil {
		return child, err
	}
	for _, r := range rec.Replicas {
		if r.ID, err = ids.NewReplicaID(ctx); err != nil {
			return child, err
		}
		child.Replicas = append(child.Replicas, r)
	}
	return child, nil
}

// askSplit has the shard's leader divide it, and returns the records of both then. Without a
// child it only asks for them: those of the last split.
func (n *Node) askSplit(ctx context.Context, rec shardmap.Record, child *shardmap.Record) (now, got shardmap.Record, err error) {
	req := &peerv1.SplitShardRequest{ClusterId: n.clusterID(), Shard: uint64(rec.Shard)}
	if child != nil {
		req.Record, req.Child = wire.RecordToProto(rec), wire.RecordToProto(*child)
	}
	err = n.askLeader(ctx, rec, func(ctx context.Context, conn *grpc.ClientConn) error {
		resp, err := peerv1.NewPeerClient(conn).SplitShard(ctx, req)
		if err == nil {
			now, err = wire.RecordFromProto(resp.GetRecord())
		}
		if err == nil && resp.GetChild() != nil {
			got, err = wire.RecordFromProto(resp.GetChild())
		}
		return err
	})
	if n.maps.Map().Fenced(got) { // it was lost and replaced, so nothing must wait for it
		got = shardmap.Record{}
	}
	return now, got, err
}

// SplitShard implements peerv1.PeerServer.
func (s peerService) SplitShard(ctx context.Context, req *peerv1.SplitShardRequest) (*peerv1.SplitShardResponse, error) {
	if err := s.n.sameCluster(req.GetClusterId()); err != nil {
		return nil, err
	}
	g, here := s.n.group(shardmap.ShardID(req.GetShard()))
	if !here || !g.Status().Ready {
		return nil, kverr.New(kverr.NotLeader, "shard %d: node %s does not lead it", req.GetShard(), s.n.self.Name)
	}
	if req.GetChild() != nil {
		rec, err := wire.RecordFromProto(req.GetRecord())
		if err != nil {
			return nil, err
		}
		child, err := wire.RecordFromProto(req.GetChild())
		if err != nil {
			return nil, err
		}
		if err := g.Split(ctx, rec, child); err != nil {
			return nil, err
		}
	}
	resp := &peerv1.SplitShardResponse{Record: wire.RecordToProto(g.Record())}
	if last := g.Lineage(); last.Child.Shard != 0 {
		resp.Child = wire.RecordToProto(last.Child)
	}
	return resp, nil
}

// PrepareSplit implements peerv1.PeerServer.
func (s peerService) PrepareSplit(ctx context.Context, req *peerv1.PrepareSplitRequest) (*peerv1.PrepareSplitResponse, error) {
	if err := s.n.sameCluster(req.GetClusterId()); err != nil {
		return nil, err
	}
	g, here := s.n.group(shardmap.ShardID(req.GetShard()))
	if !here || g.Blank() {
		return nil, kverr.New(kverr.Unavailable, "node %s has no data of shard %d", s.n.self.Name, req.GetShard())
	}
	rec := g.Record() // before: what it says is durable then
	if req.GetFlush() {
		if err := s.n.store.Load().FinishMerge(ctx, g); err != nil {
			return nil, fmt.Errorf("shard %d: before its slots change: %w", req.GetShard(), err)
		}
	}
	bytes, middle, before, err := g.Size()
	if err != nil {
		return nil, err
	}
	return &peerv1.PrepareSplitResponse{Record: wire.RecordToProto(rec), Bytes: bytes, Middle: uint32(middle), Before: before, LoadMiddle: uint32(g.LoadMiddle())}, nil
}
