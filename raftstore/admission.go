package raftstore

import (
	"cmp"
	"fmt"
	"sync/atomic"
	"time"

	"github.com/cockroachdb/pebble/v2"
	"github.com/hashicorp/raft"
	"golang.org/x/time/rate"

	"github.com/ringfort/ringfort/internal/kverr"
	"github.com/ringfort/ringfort/internal/quota"
	"github.com/ringfort/ringfort/raftstore/diskspace"
	"github.com/ringfort/ringfort/raftstore/state"
	"github.com/ringfort/ringfort/raftstore/statedb"
	"github.com/ringfort/ringfort/raftstore/transport"
	"github.com/ringfort/ringfort/shardmap"
)

const (
	// noSpaceRetry is the hint for who was refused: the free space is looked at each
	// second.
	noSpaceRetry = time.Second
	// smallEntries is how many bytes of entries a follower takes even when its disk
	// is critical, above the reserve: a new leader's first entries, without which no
	// shard could be read, must not need space that a put would.
	smallEntries = 512
	// A node whose disk is critical goes on taking a few entries, down to its last bytes:
	// as a follower what leaders had proposed before they ran out of space, and the first
	// entries of new leaders; as a leader deletes. Each has a limiter of its own, since
	// clients may ask for more deletes than there can be. Where all disks are full, no
	// new leader could become ready otherwise, and nobody could read. reserveBurst is more
	// than the largest merged entry, reserveRate a megabyte in half a minute; it ends when
	// half of the ballast is used.
	reserveBurst = 512 << 10
	reserveRate  = 32 << 10 // bytes per second
	// entryCost is what an entry takes beside its data, generously.
	entryCost = 256
	// deleteCost is what a leader counts for a delete: about a thousand at once, then
	// sixty a second.
	deleteCost = 512
)

func newReserveLimiter() *rate.Limiter { return rate.NewLimiter(reserveRate, reserveBurst) }

// admitsAll is Admits for a whole Write.
func (g *Group) admitsAll(ops []state.Op) error {
	if g.store.space.Level() == diskspace.OK && !g.noSpaceMajority.Load() && !g.stalledMajority.Load() && !g.store.nearOrInStall(false) {
		return nil
	}
	cost := len(ops) * deleteCost
	for i := range ops {
		kind := ops[i].Kind
		if txn := ops[i].Txn; txn.OnlyRemoves() {
			kind, cost = state.OpDelete, cost+(len(txn.Then)-1)*deleteCost
		}
		if ops[i].OnlyRemovesElements() {
			kind = state.OpDelete // workers can then drain a queue that has filled the disk
		}
		if ops[i].Releases() {
			kind = state.OpDelete // it may use the reserve, or locks would stay while the disk is full
		}
		if err := g.Admits(kind); err != nil {
			return err
		}
	}
	if g.store.space.Level() < diskspace.Critical || g.leadership.Load() == nil || g.shard == shardmap.SystemShard {
		return nil
	}
	if !g.store.deleteLimiter.AllowN(time.Now(), cost) {
		return g.noSpace()
	}
	return nil
}

// Admits says whether this node can take an operation of this kind now. It is nil unless
// this replica leads. Refused are
//
//   - as NoSpace, puts while disk space is low, and all but a few deletes while it is
//     critical, or while a majority of the shard's replicas has no disk space;
//   - as Overloaded, puts while a database is near a write stall, and deletes too during
//     one, or while a majority of the shard's replicas declines entries for that reason.
//
// The system shard, whose entries are few and which must go on, is refused only when
// space is critical. Propose asks by itself and refuses a Write whole; who would rather
// have a part of it applied asks before.
func (g *Group) Admits(kind state.OpKind) error {
	bound := diskspace.Critical
	if takesSpace(kind) && g.shard != shardmap.SystemShard {
		bound = diskspace.Low
	}
	noMajority := g.noSpaceMajority.Load() && g.shard != shardmap.SystemShard
	s := g.store
	if s.space.Level() < bound && !noMajority || g.leadership.Load() == nil {
		return g.refuseNearStall(kind)
	}
	if frees(kind) && !noMajority && s.takesDeletes(1) {
		return g.refuseNearStall(kind)
	}
	if s.space.Level() < bound {
		e := g.noSpace()
		e.Message = "no space left: reads still work; a majority of the shard's replicas are out of disk space: free disk space on their nodes"
		return e
	}
	return g.noSpace()
}

// frees reports whether operations of a kind make room in the end.
func frees(kind state.OpKind) bool {
	return kind == state.OpDelete || kind == state.OpSweep || kind == state.OpEvict || kind == state.OpReclaim
}

// takesSpace reports whether they may leave more behind than there was. A transaction
// counts as a put, whatever is in it.
func takesSpace(kind state.OpKind) bool {
	return !frees(kind) && kind != state.OpVerify && kind != state.OpLeasePrefixes
}

// noSpace refuses a write for want of space here, and says what is still taken.
func (g *Group) noSpace() *kverr.Error {
	s := g.store
	goesOn := "reads and deletes still work"
	switch {
	case s.space.ReserveSpent():
		goesOn = "reads still work"
	case s.space.Level() >= diskspace.Critical:
		goesOn = "reads still work, and deletes are limited to a few per second"
	}
	return &kverr.Error{Kind: kverr.NoSpace, Shard: uint64(g.shard), Node: string(s.opts.Self), RetryAfter: noSpaceRetry,
		Message: fmt.Sprintf("no space left: %s; free disk space on node %s (directory %s)",
			goesOn, cmp.Or(s.opts.Name, s.opts.Self.Short()), s.opts.Dir)}
}

// refuseNearStall refuses what the databases cannot take on now.
func (g *Group) refuseNearStall(kind state.OpKind) error {
	message := "the node's databases cannot keep up with the write load; try again shortly"
	switch {
	case g.shard == shardmap.SystemShard || g.leadership.Load() == nil:
		return nil
	case g.stalledMajority.Load():
		message = "the databases of the shard's followers cannot keep up with the write load; try again shortly"
	case !g.store.nearOrInStall(!takesSpace(kind)):
		return nil
	}
	return &kverr.Error{Kind: kverr.Overloaded, Shard: uint64(g.shard), Node: string(g.store.opts.Self), RetryAfter: stallRetry,
		Message: message}
}

const (
	// slowSublevels is how many layers of level 0 make reads so slow, and compaction
	// so far behind, that no more puts are taken. Pebble itself would stall much
	// later.
	slowSublevels = 32
	// stallRetry is the hint for who was refused: about the time in which a memtable
	// is flushed.
	stallRetry = 200 * time.Millisecond
)

// nearOrInStall says whether writes are refused because of a write stall. One of the
// state database holds Pebble's commit lock, so it stops the apply loops of all shards;
// one of the log database stops their proposals too. Puts are therefore refused shortly
// before a stall, deletes only during it: they make room, and cost little. Reads need no
// commit and go on.
func (s *Store) nearOrInStall(deletes bool) bool {
	return s.events.state.Stalling() || s.events.log.Stalling() || !deletes && s.anyNearStall()
}

func (s *Store) anyNearStall() bool { return s.nearStall.Load() || s.logNearStall.Load() }

// pressurePoll decides when the state database is asked for its metrics.
type pressurePoll struct{ applied, ticks uint64 }

// idlePollEvery is after how many ticks of the stall detector the state database is asked
// although nothing was applied: about each second.
const idlePollEvery = 10

// poll asks for metrics of the state database, more often the more is applied. It does
// not wait for them: with a hung disk there are none, and the stall detector acts.
func (p *pressurePoll) poll(s *Store) {
	p.ticks++
	applied := s.appliedBytes.Load()
	if s.anyNearStall() || applied-p.applied >= s.opts.MemTableBytes/8 || p.ticks%idlePollEvery == 0 {
		p.applied = applied
		s.sampler.refresh()
	}
}

// checkNearStall looks at each new sample of the databases' metrics, on the goroutine
// that has taken it.
func (s *Store) checkNearStall(d Databases) {
	s.logNearStall.Store(s.log.NearStall(d.Log)) // for a part of a flush: not worth a line
	was := s.nearStall.Load()
	now := nearStall(d.State, s.opts.MemTableBytes, was)
	if now == was || s.nearStall.Swap(now) == now {
		return
	}
	what := "the state database has caught up: accepting puts again"
	if now {
		what = "the state database is near a write stall because its disk cannot keep up: rejecting puts and declining entries"
	}
	s.opts.Logger.Warn(what, "memtable_bytes", d.State.MemTable.Size, "l0_sublevels", d.State.Levels[0].Sublevels)
}

// nearStall has hysteresis: what was refused for a while should not be at once
// again. A memtable counts with all its room from its beginning, so more than three
// are three full ones and one that is being filled.
func nearStall(m *pebble.Metrics, memTableBytes uint64, was bool) bool {
	memory, layers := (statedb.StopMemTables-1)*memTableBytes, int32(slowSublevels)
	if was {
		memory, layers = (statedb.StopMemTables-2)*memTableBytes, slowSublevels*3/4
	}
	return m.MemTable.Size > memory || m.Levels[0].Sublevels >= layers
}

// checkFollowers notes whether so many followers of a leader decline entries that nothing can be
// committed: a write that it took then would only wait, and be in doubt in the end. The entry
// that is being offered to them tells when that is over.
func (g *Group) checkFollowers() {
	t, declines := g.leadership.Load(), false
	if t != nil {
		g.trans.Followers(func(_ raft.ServerID, f transport.Progress) { declines = declines || f.Declines() && f.Term == t.term })
	}
	if !declines {
		g.noSpaceMajority.Store(false)
		g.stalledMajority.Store(false)
		return
	}
	set, err := g.voterSet()
	if err != nil {
		return // what was known still is
	}
	full, stalled := 0, 0
	for _, v := range set.others {
		switch p, known := g.trans.FollowerProgress(transport.ServerID(v.node, v.replica)); {
		case !known || p.Term != t.term:
		case p.NoSpace:
			full++
		case p.WriteStall:
			stalled++
		}
	}
	g.noSpaceMajority.Store(set.voters-full <= set.voters/2)
	g.stalledMajority.Store(stalled > 0 && set.voters-full-stalled <= set.voters/2)
}

// takesDeletes reports whether the disk, which is critical, has room for so many deletes.
func (s *Store) takesDeletes(deletes int) bool {
	return !s.space.ReserveSpent() && s.deleteLimiter.Tokens() >= float64(deletes*deleteCost)
}

// takesEntries decides for the transport whether a follower here takes entries: its
// log must not meet a full disk while the others of the quorum could go on. It may be
// called by several goroutines.
func (s *Store) takesEntries(bytes int) bool {
	if s.space.Level() < diskspace.Critical || bytes <= smallEntries && !s.space.InReserve() {
		return true
	}
	if !s.space.ReserveSpent() && s.entryLimiter.AllowN(time.Now(), bytes+entryCost) {
		return true
	}
	s.disk.declined.Add(1)
	return false
}

// spaceChanged is called when the level of disk space changes. A flush frees some.
func (s *Store) spaceChanged(level diskspace.Level) {
	s.opts.Network.SetLowSpace(level > diskspace.OK)
	if level > diskspace.OK {
		signal(s.flusher.lowSpace)
	} else {
		s.hadSpace.Store(true)
	}
}

// nodeBound bounds what all shards of a node hold together. Each shard has bounds of
// its own (see writeQueue), and many shards within theirs would still be too much.
//
// A shard may hold at most as much as it leaves free (see package quota). One that holds
// nothing may take what is left. The bound is never passed: what is being refused at the
// moment counts until it has been given back.
type nodeBound struct {
	maxOps, maxBytes int64
	ops, bytes       atomic.Int64
	refused          atomic.Uint64
	begun            chan<- struct{} // told when the first operation comes; nil for nobody
}

// take charges a shard that holds own already, or says that it may not have more.
func (b *nodeBound) take(ops, bytes, ownOps, ownBytes int) bool {
	if b == nil {
		return true
	}
	moreOps, moreBytes := int64(ops), int64(bytes)
	usedOps, usedBytes := b.ops.Add(moreOps)-moreOps, b.bytes.Add(moreBytes)-moreBytes
	if usedOps == 0 { // even if it is refused: who comes meanwhile finds its charge
		signal(b.begun)
	}
	fits := usedOps+moreOps <= b.maxOps && usedBytes+moreBytes <= b.maxBytes
	if fits && ownOps > 0 {
		fits = quota.Fits(int64(ownOps), usedOps, moreOps, b.maxOps) && quota.Fits(int64(ownBytes), usedBytes, moreBytes, b.maxBytes)
	}
	if !fits {
		b.give(ops, bytes)
		b.refused.Add(1)
	}
	return fits
}

// give takes a charge back.
func (b *nodeBound) give(ops, bytes int) {
	if b != nil {
		b.ops.Add(-int64(ops))
		b.bytes.Add(-int64(bytes))
	}
}
