package kvserver

import (
	"time"

	"github.com/ringfort/ringfort/internal/clientmem"
	"github.com/ringfort/ringfort/internal/fairshare"
	"github.com/ringfort/ringfort/internal/kverr"
	"github.com/ringfort/ringfort/shardmap"
)

// This file decides which operations of a stream may go to their shards now, and which wait
// or are refused.

// maxQuotaWait is how long operations that wait for room may delay those behind them on
// their stream. A healthy shard makes room many times in it.
const maxQuotaWait = 50 * time.Millisecond

// shardQuota is what one shard uses of a stream's room: operations that its group has
// not answered. The outbox's lock guards it.
//
// A shard may use as much as it leaves free (see package fairshare). What does not fit
// waits, and the stream is not read from meanwhile: a healthy shard answers soon, and
// back-pressure costs nothing. After maxQuotaWait what waits is refused, and the shard
// counts as slow: what does not fit is refused at once until half of what it had was
// answered. So a shard that stands still delays the others of its streams once, for
// maxQuotaWait.
type shardQuota struct {
	ops, bytes int
	waitLimit
}

// waitLimit bounds the waiting for room, of one shard or of the whole stream. It
// outlives those who wait: with a limit for each of them, callers that give up early,
// one after the other, would block the stream for as long as they come.
type waitLimit struct {
	refuseAt time.Time // when what waits is refused; zero: there was room since
	slowOps  int       // operations in flight when they were found slow; 0: they are not
}

// quotaReason is why operations cannot be admitted now.
type quotaReason uint8

const (
	withinQuota           quotaReason = iota
	streamFull                        // the stream has too much in flight
	shardQuotaFull                    // the shard has used its quota of the stream
	nodeMemoryFull                    // all clients together use too much memory
	nodeMemoryFullAndIdle             // the same, and the stream has nothing in flight that would wake it
)

// admit decides which operations may go to their groups now, and refuses those that
// have waited too long. It returns false when none has to wait.
func (b *outbox) admit(p *routing, in requestBatch) (waits bool) {
	b.mu.Lock()
	defer b.mu.Unlock()
	for i := range p.shards {
		t := &p.shards[i]
		if !t.waits() {
			continue
		}
		if t.quota == nil {
			t.quota = b.quotaLocked(t.shard)
		}
		if why := b.admitShardLocked(t, in); why != withinQuota && !b.mayWaitLocked(t, why) {
			b.refuseLocked(p, t, in, why)
		} else if why != withinQuota {
			waits = true
		}
	}
	// A refusal is charged with nothing, but its answer is in flight like any other.
	refused := min(len(p.refused)-p.answered, max(0, b.maxOps-b.mu.ops))
	p.answerable = p.answered + refused
	b.mu.ops += refused
	b.mu.waiting = waits || p.answerable < len(p.refused)
	return b.mu.waiting
}

func (b *outbox) quotaLocked(shard shardmap.ShardID) *shardQuota {
	s := b.mu.quotas[shard]
	if s == nil {
		s = &shardQuota{}
		b.mu.quotas[shard] = s
	}
	return s
}

// admitShardLocked admits as many of a shard's operations as there is room for: all of
// them, as a rule.
func (b *outbox) admitShardLocked(t *shardBatch, in requestBatch) quotaReason {
	a := &t.admitted
	if b.reserveLocked(t.quota, len(t.writes)+len(t.reads)-a.writes-a.reads, t.charge) == withinQuota {
		*a, t.charge = progress{len(t.writes), len(t.reads)}, 0
		return withinQuota
	}
	for t.waits() {
		var index int32
		next := &a.writes
		if a.writes < len(t.writes) {
			index = t.writes[a.writes]
		} else {
			index, next = t.reads[a.reads], &a.reads
		}
		charge := requestBytes(in.ops[index], in.estimate)
		if why := b.reserveLocked(t.quota, 1, charge); why != withinQuota {
			return why
		}
		t.charge -= charge
		*next++
	}
	return withinQuota
}

// reserveLocked takes room if there is enough. One operation of any size fits a stream
// with nothing in flight, and the quota of a shard with nothing in flight.
func (b *outbox) reserveLocked(s *shardQuota, ops, charge int) quotaReason {
	own, one := b.mu.bytes+b.mu.queued, ops == 1
	// A steady flow of small operations never leaves the quota empty, and would starve a large one (P11).
	largeAmongSmall := one && charge > b.maxBytes/4 && s.bytes <= b.maxBytes/16
	switch {
	case !(one && b.mu.ops == 0) && (b.mu.ops+ops > b.maxOps || own+charge > b.maxBytes):
		return streamFull
	case !(one && s.ops == 0) && !(fairshare.Fits(s.ops, b.mu.unanswered, ops, b.maxOps) && (largeAmongSmall || fairshare.Fits(s.bytes, b.mu.bytes, charge, b.maxBytes))):
		return shardQuotaFull
	case !b.reserveMemoryLocked(charge, own):
		if b.mu.ops == 0 {
			return nodeMemoryFullAndIdle
		}
		return nodeMemoryFull
	}
	b.mu.refuseAt, s.refuseAt = time.Time{}, time.Time{} // there is progress
	b.mu.ops += ops
	b.mu.unanswered += ops
	b.mu.bytes += charge
	s.ops += ops
	s.bytes += charge
	return withinQuota
}

// reserveMemoryLocked charges the node's memory. A stream whose answers pile up counts as a slow client.
func (b *outbox) reserveMemoryLocked(charge, own int) bool {
	if b.mu.queued > clientmem.Allowance {
		return b.memory.Hold(charge, own)
	}
	return b.memory.Reserve(charge, own)
}

// mayWaitLocked reports whether what does not fit may wait, and until when.
func (b *outbox) mayWaitLocked(t *shardBatch, why quotaReason) bool {
	account, ops := &b.mu.waitLimit, b.mu.ops
	if why == shardQuotaFull {
		account, ops = &t.quota.waitLimit, t.quota.ops
	}
	now := time.Now()
	switch {
	case why == nodeMemoryFullAndIdle:
		return false
	case b.unreadLocked(why):
		// The client is to take answers first. There is another limit to that,
		// StallTimeout.
		account.refuseAt = now.Add(maxQuotaWait)
	case account.slowOps > 0:
		return false
	case account.refuseAt.IsZero():
		account.refuseAt = now.Add(maxQuotaWait)
	case !now.Before(account.refuseAt):
		account.slowOps = ops
		return false
	}
	t.refuseAt = account.refuseAt
	return true
}

// unreadLocked reports whether there is no room because the client leaves answers
// unread, or may be.
func (b *outbox) unreadLocked(why quotaReason) bool {
	unread := b.mu.ops - b.mu.unanswered
	if why == shardQuotaFull { // answers take nothing of that, but refusals are answers
		return unread > b.maxOps/8
	}
	return unread > 0
}

// refuseLocked refuses the operations of a shard that were not admitted.
func (b *outbox) refuseLocked(p *routing, t *shardBatch, in requestBatch, why quotaReason) {
	var err error
	if b.memory.ShareFull() {
		err = b.memory.Refusal()
	} else {
		err = b.server.quotaError(t.shard, why)
	}
	refuse := func(indexes []int32) {
		for _, index := range indexes {
			p.refuse(int(index), err, redirect{shard: t.shard, slot: shardmap.SlotOf(in.ops[index].Key)})
		}
	}
	refuse(t.writes[t.admitted.writes:])
	refuse(t.reads[t.admitted.reads:])
	t.writes, t.reads, t.charge = t.writes[:t.admitted.writes], t.reads[:t.admitted.reads], 0
}

// releaseRequestsLocked gives back the room of operations that a group has answered.
func (b *outbox) releaseRequestsLocked(d *delivery) {
	if d.quota == nil {
		return
	}
	n := len(d.answers)
	b.mu.unanswered -= n
	b.mu.bytes -= d.charge
	b.memory.Adjust(-d.charge)
	d.quota.ops -= n
	d.quota.bytes -= d.charge
	if 2*d.quota.ops <= d.quota.slowOps {
		d.quota.waitLimit = waitLimit{}
	}
}

// nextCheck is when admission looks again if nothing wakes it before.
func (p *routing) nextCheck() time.Time {
	var due time.Time
	for i := range p.shards {
		if at := p.shards[i].refuseAt; !at.IsZero() && p.shards[i].waits() && (due.IsZero() || at.Before(due)) {
			due = at
		}
	}
	if due.IsZero() { // only refusals wait, for the client to take answers
		due = time.Now().Add(maxQuotaWait)
	}
	return due
}

// quotaError is the refusal of operations that waited for room for too long.
func (s *Server) quotaError(shard shardmap.ShardID, why quotaReason) error {
	if why == nodeMemoryFull || why == nodeMemoryFullAndIdle {
		s.refusedForMemory.Add(1)
		return s.memoryError()
	}
	e := kverr.New(kverr.Overloaded, "shard %d is responding slowly and has used up its share of this stream's capacity; retry shortly", shard)
	if why == streamFull {
		e = kverr.New(kverr.Overloaded, "this stream is full of operations that are waiting for slow shards; retry shortly")
	}
	e.Node, e.Shard, e.RetryAfter = string(s.opts.Self), uint64(shard), busyRetry
	return e
}
