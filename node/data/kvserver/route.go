package kvserver

import (
	"cmp"
	"time"

	kvv1 "github.com/ringfort/ringfort/api/kv/v1"
	"github.com/ringfort/ringfort/internal/kverr"
	"github.com/ringfort/ringfort/internal/prefixquota"
	"github.com/ringfort/ringfort/raftstore/state"
	"github.com/ringfort/ringfort/raftstore/state/kvop"
	"github.com/ringfort/ringfort/raftstore/state/replica"
	"github.com/ringfort/ringfort/shardmap"
)

// routing is where the operations of one request batch go, as indexes into it. It is
// used again for the next batch.
type routing struct {
	shards  []shardBatch
	refused []refusal
	// Refusals that may be answered by now, and that were: the first ones.
	answerable, answered int
}

// shardBatch is the operations for one shard that has a replica here.
type shardBatch struct {
	shard         shardmap.ShardID
	group         Group
	record        shardmap.Record // as this node had applied it when the batch came
	writes, reads []int32
	charge        int               // of both
	deadline      time.Time         // the latest of its operations'
	fullQuotas    *prefixquota.Full // when the batch came; nil if no storage quota was exceeded
	noRoom        map[int32]error   // the refusals of those writes that are only looked up; see keepForRecall

	// Counts of the first writes and reads: those that were admitted, and those of them
	// that were given to the group.
	admitted, submitted progress
	quota               *shardQuota
	refuseAt            time.Time // when those that wait are refused

	classes []readClass // of the reads that are given to the group now
}

// progress counts the first writes and reads of a shard batch.
type progress struct{ writes, reads int }

// waits reports whether some operations are not admitted.
func (t *shardBatch) waits() bool {
	return t.admitted.writes < len(t.writes) || t.admitted.reads < len(t.reads)
}

// readClass is reads that one replica.Read can serve.
type readClass struct {
	spec   replica.ReadSpec
	ops    []int32
	locked bool // their keys are, so they would keep the others waiting
}

// refusal is an operation that goes nowhere.
type refusal struct {
	index int
	err   error
	redirect
}

func (p *routing) refuse(index int, err error, r redirect) {
	p.refused = append(p.refused, refusal{index, err, r})
}

// add adds an operation. The batch's deadline is the latest of its operations': with an
// earlier one the others would end with unknown outcomes, and a caller that gives up
// earlier does so by its own clock.
func (t *shardBatch) add(index int, op *kvv1.Operation, estimate int, deadline time.Time) {
	t.charge += requestBytes(op, estimate)
	if op.Kind == kvv1.OperationKind_OPERATION_KIND_GET {
		t.reads = append(t.reads, int32(index))
	} else {
		t.writes = append(t.writes, int32(index))
	}
	if deadline.After(t.deadline) {
		t.deadline = deadline
	}
}

// classify sorts reads into classes, over those of the last time.
func (t *shardBatch) classify(reads []int32, in requestBatch) {
	t.classes = t.classes[:0]
	locks := t.group.Locks()
	waiting := t.setsThatWait(reads, in)
	for _, index := range reads {
		op := in.ops[index]
		c := t.classOf(op, in, waiting[op.Together] || !in.ordered && locks.Busy() && len(locks.Writers(op.Key)) > 0)
		c.ops = append(c.ops, index)
	}
}

// A lock that is stuck must fail only the gets of its own keys. Others wait for it only while it may still be
// an ordinary one, and if their client has the time for another attempt.
const (
	ordinaryLockAge    = 250 * time.Millisecond
	minTimeToWaitAsOne = 3 * time.Second
)

// setsThatWait returns the sets of gets that should be read together, and wait as one for a locked key.
func (t *shardBatch) setsThatWait(reads []int32, in requestBatch) map[uint64]bool {
	locks := t.group.Locks()
	if !locks.Busy() {
		return nil
	}
	sets := make(map[uint64]bool)
	for _, index := range reads {
		op := in.ops[index]
		if op.Together != 0 && in.deadline(op).Sub(in.arrived) >= minTimeToWaitAsOne && len(locks.Writers(op.Key)) > 0 {
			sets[op.Together] = true
		}
	}
	if len(sets) > 0 && len(locks.OlderThan(ordinaryLockAge)) > 0 {
		return nil
	}
	return sets
}

// classOf is the class that a read joins. One that asks for less than its class is
// served like the others (K2): at the newest version and the shortest age.
func (t *shardBatch) classOf(op *kvv1.Operation, in requestBatch, locked bool) *readClass {
	want := specOf(op, in)
	for i := range t.classes {
		c := &t.classes[i]
		if c.spec.Level == want.Level && c.spec.AnyReplica == want.AnyReplica && c.spec.Spread == want.Spread && c.locked == locked {
			c.spec.MinVersion = max(c.spec.MinVersion, want.MinVersion)
			c.spec.MaxAge = min(c.spec.MaxAge, want.MaxAge)
			return c
		}
	}
	n := len(t.classes)
	if n < cap(t.classes) {
		t.classes = t.classes[:n+1]
	} else {
		t.classes = append(t.classes, readClass{})
	}
	c := &t.classes[n]
	*c = readClass{spec: want, ops: c.ops[:0], locked: locked}
	return c
}

// specOf is what a get that passed check asks for.
func specOf(op *kvv1.Operation, in requestBatch) replica.ReadSpec {
	if op.Spread && MaySpread(op) {
		return spreadSpec(in)
	}
	return readSpec(op.Level, op.MinVersion, op.MaxAgeUs, op.AnyReplica)
}

// readSpec keeps of a request what belongs to its level.
func readSpec(level kvv1.ReadLevel, minVersion, maxAgeMicros uint64, anyReplica bool) replica.ReadSpec {
	switch level {
	case kvv1.ReadLevel_READ_LEVEL_SESSION:
		return replica.ReadSpec{Level: replica.Session, MinVersion: minVersion, MaxLag: maxLag}
	case kvv1.ReadLevel_READ_LEVEL_BOUNDED_STALE:
		return replica.ReadSpec{Level: replica.BoundedStale, MinVersion: minVersion, MaxAge: time.Duration(maxAgeMicros) * time.Microsecond, MaxLag: maxLag}
	case kvv1.ReadLevel_READ_LEVEL_ANY:
		return replica.ReadSpec{Level: replica.Any}
	}
	return replica.ReadSpec{AnyReplica: anyReplica, MaxLag: maxLag}
}

// anyPut is the first kind of write that a leader refuses.
var anyPut = &state.Op{Kind: state.OpPut}

// refuseForSpace refuses the writes that the leader's disk has no room for, one by one:
// deletes are allowed for longer than puts.
func refuseForSpace(p *routing, t *shardBatch, in requestBatch) {
	if len(t.writes) == 0 || t.group.Admits(anyPut) == nil {
		return
	}
	admitted := t.writes[:0]
	var barrier error
	for _, index := range t.writes {
		op := in.ops[index]
		if t.noRoom[index] != nil { // a quota has refused it
			admitted = append(admitted, index)
			continue
		}
		write := kvop.Write(op, state.RequestID{})
		err := cmp.Or(barrier, t.group.Admits(&write))
		// A port cannot retry a write that a later one has overtaken, and a pop in doubt would be lost (X5).
		if in.ordered && (kverr.KindOf(err) == kverr.Overloaded || removesElements(&write)) {
			barrier = err
		}
		if err == nil || t.keepForRecall(index, op, err) {
			admitted = append(admitted, index)
			continue
		}
		t.charge -= requestBytes(op, in.estimate)
		p.refuse(int(index), err, redirect{shard: t.shard, slot: shardmap.SlotOf(kvop.Key(op))})
	}
	t.writes = admitted
}

func removesElements(op *state.Op) bool {
	for leaf := range op.Leaves() {
		if leaf.Kind == state.OpCollection && verbOfCommand(leaf.Value) == VerbDelete {
			return true
		}
	}
	return false
}

// refuseExpired refuses operations whose time ran out while they waited for room.
func (p *routing) refuseExpired(in requestBatch) {
	now := time.Now()
	for i := range p.shards {
		t := &p.shards[i]
		keep := func(indexes []int32, admitted int) []int32 {
			kept := indexes[:admitted]
			for _, index := range indexes[admitted:] {
				if op := in.ops[index]; !in.deadline(op).After(now) {
					t.charge -= requestBytes(op, in.estimate)
					p.refuse(int(index), errTimeOver, redirect{})
					continue
				}
				kept = append(kept, index)
			}
			return kept
		}
		t.writes, t.reads = keep(t.writes, t.admitted.writes), keep(t.reads, t.admitted.reads)
	}
}

// reset empties the routing and keeps its slices.
func (p *routing) reset() {
	for i := range p.shards {
		t := &p.shards[i]
		*t = shardBatch{writes: t.writes[:0], reads: t.reads[:0], classes: t.classes[:0]}
	}
	p.shards = p.shards[:0]
	clear(p.refused)
	p.refused = p.refused[:0]
	p.answerable, p.answered = 0, 0
}

// addShard appends an empty batch for a shard.
func (p *routing) addShard(group Group) *shardBatch {
	n := len(p.shards)
	if n < cap(p.shards) {
		p.shards = p.shards[:n+1]
	} else {
		p.shards = append(p.shards, shardBatch{})
	}
	t := &p.shards[n]
	t.group, t.record = group, group.Record()
	t.shard = t.record.Shard
	return t
}

// route finds the local group for an operation, or says where else to go. What
// it lets pass is decided again where it is applied.
func (s *Server) route(p *routing, op *kvv1.Operation, slot shardmap.Slot) (*shardBatch, error) {
	if op.Shard == 0 {
		return s.routeBySlot(p, slot)
	}
	shard := shardmap.ShardID(op.Shard)
	t := p.byShard(shard)
	if t == nil {
		group, ok := s.opts.Shards.Group(shard)
		if !ok {
			return nil, s.elsewhere(shard, slot)
		}
		t = p.addShard(group)
	}
	// A caller with a later arc than ours knows more than this replica has
	// applied: then only the shard's leader can say whose the slot is.
	if !t.record.Arc.Contains(slot) && t.record.ArcEpoch >= op.ArcEpoch {
		return nil, wrongShard(shard, slot)
	}
	return t, nil
}

func (s *Server) routeBySlot(p *routing, slot shardmap.Slot) (*shardBatch, error) {
	for i := range p.shards {
		if p.shards[i].record.Arc.Contains(slot) {
			return &p.shards[i], nil
		}
	}
	if group, ok := s.opts.Shards.LocalFor(slot); ok {
		return p.addShard(group), nil
	}
	rec, ok := s.opts.Shards.Map().Lookup(slot)
	if !ok {
		return nil, kverr.New(kverr.Unavailable, "no shard is known for slot %d yet; the cluster is still forming", slot)
	}
	return nil, notHere(rec.Shard)
}

func (p *routing) byShard(shard shardmap.ShardID) *shardBatch {
	for i := range p.shards {
		if p.shards[i].shard == shard {
			return &p.shards[i]
		}
	}
	return nil
}

// elsewhere is the answer for a shard that has no replica here.
func (s *Server) elsewhere(shard shardmap.ShardID, slot shardmap.Slot) error {
	rec, ok := s.opts.Shards.Map().Shard(shard)
	if !ok {
		rec, ok = s.opts.Shards.SplitOff(slot)
	}
	if ok && rec.Shard == shard && rec.Arc.Contains(slot) {
		return notHere(shard)
	}
	return wrongShard(shard, slot)
}

func notHere(shard shardmap.ShardID) error {
	e := kverr.New(kverr.NotLeader, "shard %d has no replica on this node", shard)
	e.Shard = uint64(shard)
	return e
}

func wrongShard(shard shardmap.ShardID, slot shardmap.Slot) error {
	e := kverr.New(kverr.WrongShard, "slot %d is not in the slot range of shard %d", slot, shard)
	e.Shard = uint64(shard)
	return e
}

// redirect is an answer that will say where to go instead. The record and the leader
// are looked up when the answer leaves, not where it is made: that may be a group's
// apply loop, which must not call back into the node (K3).
type redirect struct {
	answer *kvv1.Answer
	shard  shardmap.ShardID // asked; 0 when the caller named none
	slot   shardmap.Slot
}
