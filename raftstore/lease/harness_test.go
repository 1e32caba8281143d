package lease

import (
	"slices"
	"testing"
	"time"

	kvv1 "github.com/ringfort/ringfort/api/kv/v1"
	"github.com/ringfort/ringfort/raftstore/state"
	"github.com/ringfort/ringfort/raftstore/state/replica"
)

const (
	granted  = kvv1.LeaseResult_LEASE_RESULT_GRANTED
	pending  = kvv1.LeaseResult_LEASE_RESULT_PENDING
	hasTTL   = kvv1.LeaseResult_LEASE_RESULT_TTL
	written  = kvv1.LeaseResult_LEASE_RESULT_WRITTEN
	full     = kvv1.LeaseResult_LEASE_RESULT_TABLE_FULL
	tooMany  = kvv1.LeaseResult_LEASE_RESULT_TOO_MANY_PREFIXES
	slow     = kvv1.LeaseResult_LEASE_RESULT_SLOW_HOLDER
	changing = kvv1.LeaseResult_LEASE_RESULT_SHARD_CHANGING
)

// reporter is what testing.T and rapid.T have in common.
type reporter interface {
	Helper()
	Fatalf(string, ...any)
}

// shard is a table whose clock and log the test drives.
type shard struct {
	*Table
	t         reporter
	registry  *Registry
	now       time.Duration
	stored    []string
	proposals int // calls of ProposePrefixes
}

// elected returns the shard of a leader that has just found these prefixes.
func elected(t reporter, stored ...string) *shard {
	s := &shard{t: t, registry: NewRegistry(1 << 20), now: time.Hour, stored: stored}
	s.elect()
	return s
}

// established returns a shard with the prefix "a/" whose grace period is over.
func established(t reporter) *shard {
	s := elected(t, "a/")
	s.now += Hold
	return s
}

// elect begins a new leadership.
func (s *shard) elect() {
	s.Table = NewTable(Options{
		Shard: 2, Now: func() time.Duration { return s.now }, ProposePrefixes: func() { s.proposals++ },
		ShardTime: func() uint64 { return uint64(s.now.Microseconds()) },
	})
	s.Open(s.stored)
}

// proposePrefixes passes a change of the prefixes through the gate. The result applies it.
func (s *shard) proposePrefixes() (apply func()) {
	ops := []state.Op{state.LeasePrefixesOp(nil)}
	_, ticket := s.Admit(ops)
	var next []string
	for list := ops[0].Key[1:]; len(list) > 0; list = list[1+int(list[0]):] {
		next = append(next, string(list[1:1+int(list[0])]))
	}
	return func() {
		s.stored = next
		s.Applied(ticket, next)
	}
}

// write applies an operation unless the gate blocks it.
func (s *shard) write(op state.Op) (applied bool) {
	blocked, ticket := s.Admit([]state.Op{op})
	s.Applied(ticket, s.stored)
	return blocked == nil
}

func (s *shard) wantBlocked(key string, want bool) {
	s.t.Helper()
	if blocked := !s.write(put(key)); blocked != want {
		s.t.Fatalf("the write of %s: blocked is %t, want %t", key, blocked, want)
	}
}

func (s *shard) wantStored(want ...string) {
	s.t.Helper()
	if !slices.Equal(s.stored, want) {
		s.t.Fatalf("the shard stores the prefixes %q, want %q", s.stored, want)
	}
}

func put(key string) state.Op { return state.Op{Kind: state.OpPut, Key: []byte(key)} }

// stream is a holder together with the notices that it has been sent.
type stream struct {
	*Holder
	shard   *shard
	id      uint64 // of its last grant
	notices []*kvv1.LeaseNotice
}

func (s *shard) connect() *stream {
	c := &stream{shard: s}
	c.Holder = s.registry.NewHolder(Client{User: "reader"}, func(n *kvv1.LeaseNotice) { c.notices = append(c.notices, n) })
	return c
}

// claim asks for a lease on a key, whose first two bytes are its prefix.
func (c *stream) claim(key string) Claim { return c.shard.Claim(c.Holder, key[:2], []byte(key)) }

func (c *stream) settle(claim Claim, v *replica.Value, want kvv1.LeaseResult) {
	c.shard.t.Helper()
	got, _, id := claim.Settle(v)
	if got != want {
		c.shard.t.Fatalf("the claim is answered with %v, want %v", got, want)
	}
	if got == granted {
		c.id = id
	}
}

func (c *stream) read(key string, want kvv1.LeaseResult) {
	c.shard.t.Helper()
	c.settle(c.claim(key), &replica.Value{}, want)
}

func (c *stream) acknowledge() {
	for _, n := range c.notices {
		c.Acknowledge(n.Id, n.Sequence)
	}
	c.notices = nil
}

func (c *stream) renew() bool {
	_, ok := c.Renew(c.id)
	return ok
}

// keepFor lets time pass while the stream renews its lease.
func (c *stream) keepFor(d time.Duration) {
	c.shard.t.Helper()
	for end := c.shard.now + d; c.shard.now < end; c.shard.Tick() {
		if c.shard.now += Hold / 2; !c.renew() {
			c.shard.t.Fatalf("the renewal was refused")
		}
	}
}

func wantBytes(t *testing.T, r *Registry, callbacks int, key string) {
	t.Helper()
	if got, want := r.Stats().Bytes, int64(callbacks*(callbackBytes+len(key))); got != want {
		t.Fatalf("%d bytes are charged, want %d", got, want)
	}
}
