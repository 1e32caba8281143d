package engine

import (
	"cmp"
	"context"
	"slices"
	"time"

	kvv1 "github.com/ringfort/ringfort/api/kv/v1"
	"github.com/ringfort/ringfort/internal/kverr"
	"github.com/ringfort/ringfort/node/data/executor"
	"github.com/ringfort/ringfort/node/data/kvserver"
	"github.com/ringfort/ringfort/shardmap"
)

// This file decides which replica answers the reads of a view (docs/design/scripts.md).

const (
	// catchUpTimeout is how long a view waits for the local replica before it asks the leader.
	catchUpTimeout = 100 * time.Millisecond
	// lagTime is how long other views then do not wait for that replica.
	lagTime = time.Second
)

// baseline is the newest version of a shard that a view has seen, and the time that the leader has told it.
type baseline struct{ version, time uint64 }

// reader serves one view. Its first read of a shard goes to the leader. After that, any replica that has come as
// far may answer without a quorum, because a commit or a confirmation checks all that the view has seen (LR1).
type reader struct {
	*Engine
	baselines    map[shardmap.ShardID]baseline
	ownShard     shardmap.ShardID // if set, even the first read of it needs no quorum while this node leads it (GC4)
	confirmsEach bool             // all reads go to the leaders
}

// read runs linearizable reads, or weaker ones in their place. The mode must have memory.
func (r *reader) read(ctx context.Context, ops []*kvv1.Operation, mode executor.Mode) (answers []*kvv1.Answer) {
	m := r.executor.Map()
	defer func() { r.noteBaselines(m, ops, answers) }()
	if len(r.baselines) == 0 && r.ownShard == 0 {
		return r.executor.Do(ctx, ops, mode)
	}
	needsNoQuorum := func(op *kvv1.Operation) bool {
		shard := shardOf(m, op.Key)
		return r.hasBaseline(shard) || shard == r.ownShard
	}
	canCatchUp := func(op *kvv1.Operation) bool {
		shard := shardOf(m, op.Key)
		return r.hasBaseline(shard) && r.isNear(shard)
	}
	answers = make([]*kvv1.Answer, len(ops))
	fillIn(answers, ops, needsNoQuorum, func(some []*kvv1.Operation) []*kvv1.Answer { return r.readNearest(ctx, some, mode) })
	fillIn(answers, ops, canCatchUp, func(some []*kvv1.Operation) []*kvv1.Answer { return r.catchUp(ctx, some, mode) })
	fillIn(answers, ops, nil, func(rest []*kvv1.Operation) []*kvv1.Answer { return r.executor.Do(ctx, rest, mode) })
	return answers
}

// fillIn gets the missing answers to the chosen operations, or to all if chosen is nil.
func fillIn(answers []*kvv1.Answer, ops []*kvv1.Operation, chosen func(*kvv1.Operation) bool, do func([]*kvv1.Operation) []*kvv1.Answer) {
	var some []*kvv1.Operation
	var positions []int
	for i, op := range ops {
		if answers[i] == nil && (chosen == nil || chosen(op)) {
			some = append(slices.Grow(some, len(ops)-i), op)
			positions = append(slices.Grow(positions, len(ops)-i), i)
		}
	}
	if len(some) == 0 {
		return
	}
	for i, a := range do(some) {
		answers[positions[i]] = a
	}
}

func (r *reader) hasBaseline(shard shardmap.ShardID) bool { return r.baselines[shard].time != 0 }

func (r *reader) noteBaselines(m *shardmap.Map, ops []*kvv1.Operation, answers []*kvv1.Answer) {
	if r.confirmsEach {
		return
	}
	if r.baselines == nil {
		r.baselines = make(map[shardmap.ShardID]baseline)
	}
	for i, a := range answers {
		shard := shardOf(m, ops[i].Key)
		if b := r.baselines[shard]; a.Error == nil {
			r.baselines[shard] = baseline{max(b.version, a.ShardVersion), cmp.Or(b.time, a.ShardTimeUs)}
		}
	}
}

// isNear reports whether this node has a replica of a shard that keeps up with it.
func (e *Engine) isNear(shard shardmap.ShardID) bool {
	return e.executor.Hosts(shard) && !e.lagging.HasAny(shard)
}

// readNearest reads the local replicas as they are, and the leaders of other shards.
func (r *reader) readNearest(ctx context.Context, ops []*kvv1.Operation, mode executor.Mode) []*kvv1.Answer {
	answers := r.tryOnce(ctx, ops, kvv1.ReadLevel_READ_LEVEL_ANY, mode)
	return r.keepUsable(ops, answers, mode)
}

// catchUp reads the local replicas once they have reached their baselines.
func (r *reader) catchUp(ctx context.Context, ops []*kvv1.Operation, mode executor.Mode) []*kvv1.Answer {
	ctx, cancel := context.WithTimeout(ctx, catchUpTimeout)
	defer cancel()
	answers := r.tryOnce(ctx, ops, kvv1.ReadLevel_READ_LEVEL_SESSION, mode)
	for i, a := range answers {
		if !kverr.Kind(a.Error.GetKind()).Decided() {
			r.lagging.Add(shardOf(r.executor.Map(), ops[i].Key), lagTime)
		}
	}
	return r.keepUsable(ops, answers, mode)
}

// tryOnce lets any replica answer copies of the reads. Retries and redirects are left to the read of the leader.
func (r *reader) tryOnce(ctx context.Context, ops []*kvv1.Operation, level kvv1.ReadLevel, mode executor.Mode) []*kvv1.Answer {
	copies := make([]*kvv1.Operation, len(ops))
	for i, op := range ops {
		copies[i] = &kvv1.Operation{Kind: op.Kind, Key: op.Key, Value: op.Value, AnyType: op.AnyType, KeysOnly: op.KeysOnly, Level: level}
		if level == kvv1.ReadLevel_READ_LEVEL_SESSION {
			copies[i].MinVersion = r.baselines[shardOf(r.executor.Map(), op.Key)].version
		}
	}
	mode.RetryTimeout, mode.Redirect = time.Nanosecond, nil
	return r.executor.Do(ctx, copies, mode)
}

// keepUsable replaces the answers that a view must not use by nil.
func (r *reader) keepUsable(ops []*kvv1.Operation, answers []*kvv1.Answer, mode executor.Mode) []*kvv1.Answer {
	m := r.executor.Map()
	for i, a := range answers {
		if !r.baselines[shardOf(m, ops[i].Key)].adopt(a) {
			mode.Memory.Adjust(-kvserver.ValueBytes(a))
			answers[i] = nil
		}
	}
	return answers
}

// adopt marks the answer of a replica as unconfirmed, gives it a time, and reports whether it is usable.
func (b baseline) adopt(a *kvv1.Answer) bool {
	if a.Error != nil { // it may be that of an old state, but a denial must be audited only once
		return kverr.Kind(a.Error.Kind) == kverr.Denied
	}
	// LR2: only a leader knows the time. A follower's own bound can be hours behind after a restart.
	leaderTime := max(a.ShardTimeUs, b.time)
	a.ServedBy, a.ShardTimeUs = kvv1.ServedBy_SERVED_BY_REPLICA, max(leaderTime, a.ShardVersion)
	expired := a.ExpiresUs != 0 && a.ExpiresUs <= a.ShardTimeUs // LR3: the leader removes it when it is read there
	return leaderTime != 0 && a.ShardVersion >= b.version && !expired
}

// read runs reads for the view.
func (g *group) read(ops []*kvv1.Operation) []*kvv1.Answer {
	if g.alone == nil {
		return g.readShared(ops, g.reader.read)
	}
	if len(ops) == 0 {
		return nil
	}
	return g.reader.read(g.ctx, ops, g.readMode)
}

// ownShard returns the only shard of a group that is likely to commit, if this node leads it. Otherwise it returns 0.
func (g *group) ownShard() shardmap.ShardID {
	first := g.jobs[0]
	if !first.isHot() || !first.writes || first.runs > 0 || len(first.shards) != 1 {
		return 0
	}
	if !g.executor.Leads(first.firstKey()) || g.stalled.HasAny(first.shards...) {
		return 0
	}
	return first.shards[0]
}
