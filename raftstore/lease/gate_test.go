package lease

import (
	"slices"
	"testing"

	"github.com/ringfort/ringfort/raftstore/state"
	"github.com/ringfort/ringfort/raftstore/state/replica"
)

func TestCL4_AWriteNeedsEveryAcknowledgement(t *testing.T) {
	s := established(t)
	holders := []*stream{s.connect(), s.connect(), s.connect()}
	for _, c := range holders {
		c.read("a/k", granted)
	}
	for _, c := range holders {
		s.wantBlocked("a/k", true)
		if len(c.notices) != 1 || string(c.notices[0].RevokedKey) != "a/k" {
			t.Fatalf("a holder was sent %v, want one revocation", c.notices)
		}
		c.acknowledge()
	}
	s.wantBlocked("a/k", false)
}

func TestCL4_AnAcknowledgementCoversOnlyItsSequenceNumbers(t *testing.T) {
	s := established(t)
	c := s.connect()
	for _, key := range []string{"a/1", "a/2", "a/3"} {
		c.read(key, granted)
		s.wantBlocked(key, true)
	}
	c.Acknowledge(c.id+1, 3)
	s.wantBlocked("a/1", true)
	c.Acknowledge(c.id, 2)
	s.wantBlocked("a/1", false)
	s.wantBlocked("a/2", false)
	s.wantBlocked("a/3", true)
}

func TestCL4_EveryKindOfWriteIsGated(t *testing.T) {
	key := []byte("a/k")
	txn := func(t state.Txn) state.Op { return state.Op{Kind: state.OpTxn, Key: []byte("b/k"), Txn: &t} }
	for name, tc := range map[string]struct {
		op      state.Op
		applied bool
	}{
		"put":         {put("a/k"), false},
		"delete":      {state.Op{Kind: state.OpDelete, Key: key}, false},
		"add":         {state.Op{Kind: state.OpAdd, Key: key}, false},
		"expire":      {state.Op{Kind: state.OpExpire, Key: key}, false},
		"then branch": {txn(state.Txn{Then: []state.Op{put("b/k"), put("a/k")}}), false},
		"else branch": {txn(state.Txn{Then: []state.Op{put("b/k")}, Else: []state.Op{put("a/k")}}), false},
		"prepare":     {state.Op{Kind: state.OpStep, Key: key, Txn: &state.Txn{Else: []state.Op{put("a/k")}}, Step: &state.Step{Kind: state.StepPrepare}}, false},
		"only read":   {txn(state.Txn{Compares: []state.Compare{{Key: key}}, Then: []state.Op{{Kind: state.OpGet, Key: key}}}), true},
		"sweep":       {state.Op{Kind: state.OpSweep, Key: key}, true},
		"another key": {put("a/other"), true},
	} {
		s := established(t)
		s.connect().read("a/k", granted)
		if got := s.write(tc.op); got != tc.applied {
			t.Errorf("%s: applied is %t, want %t", name, got, tc.applied)
		}
	}
}

func TestCL4_ATransactionRevokesAllItsKeysAtOnce(t *testing.T) {
	s := established(t)
	c := s.connect()
	c.read("a/1", granted)
	c.read("a/2", granted)
	op := state.Op{Kind: state.OpTxn, Txn: &state.Txn{Then: []state.Op{put("a/1")}, Else: []state.Op{put("a/2")}}}
	s.write(op)
	if c.acknowledge(); !s.write(op) {
		t.Fatal("the transaction needs a second round of revocations")
	}
}

func TestCL4_ReadersDoNotStarveAWriter(t *testing.T) {
	s := established(t)
	c := s.connect()
	c.read("a/k", granted)
	s.wantBlocked("a/k", true)
	s.connect().read("a/k", written)
	c.acknowledge()
	c.read("a/k", written) // before the writer is back
	s.wantBlocked("a/k", false)
	c.read("a/k", granted)

	s.wantBlocked("a/k", true)
	c.acknowledge()
	s.now += reserveFor // this writer has given up
	c.read("a/k", granted)
}

// The holder may rely on its other keys until the lease expires, so the lease must not end early.
func TestCL4_AnOverdueHolderKeepsItsLeaseButGetsNoExtension(t *testing.T) {
	s := established(t)
	c := s.connect()
	c.read("a/1", granted)
	c.read("a/2", granted)
	s.wantBlocked("a/1", true)
	s.now += AckTimeout - 1
	if !c.renew() {
		t.Fatal("no renewal before the acknowledgement is overdue")
	}
	s.now += minRenewInterval
	if s.Tick(); c.renew() {
		t.Fatal("an overdue holder had its lease renewed")
	}
	c.read("a/3", slow)
	s.now += Hold - minRenewInterval - 1
	s.wantBlocked("a/2", true)
	s.now++
	s.wantBlocked("a/1", false)
	s.wantBlocked("a/2", false)

	stats := s.registry.Stats()
	if stats.Overdue != 1 || !stats.Delays[0].Expired || stats.Delays[0].Duration != AckTimeout-1+Hold || stats.Delays[0].Client.User != "reader" {
		t.Errorf("the registry reports %+v", stats)
	}
	s.now += Penalty - 1
	c.read("a/3", slow)
	s.now++
	c.read("a/3", granted)
}

func TestCL4_AClosedTableAdmitsNothingUnderItsPrefixes(t *testing.T) {
	s := established(t)
	s.connect().read("a/k", granted)
	s.Close()
	s.wantBlocked("a/k", true)
	wantBytes(t, s.registry, 0, "")
}

func TestCL5_OnlyTheBlockedOperationIsLeftOut(t *testing.T) {
	s := established(t)
	s.connect().read("a/k", granted)
	blocked, _ := s.Admit([]state.Op{put("a/1"), put("a/k"), put("b/k")})
	if !slices.Equal(blocked, []bool{false, true, false}) {
		t.Fatalf("blocked: %v", blocked)
	}
	got := WithBlocked([]state.Result{{Version: 1}, {Version: 2}}, blocked)
	if want := []state.Result{{Version: 1}, {Verdict: replica.Blocked}, {Version: 2}}; !slices.Equal(got, want) {
		t.Fatalf("the results are %+v", got)
	}
}

func TestCL6_GraceBlocksInheritedPrefixesOnly(t *testing.T) {
	s := elected(t, "a/")
	c := s.connect()
	c.read("a/read", granted)
	c.read("b/k", pending)
	s.proposePrefixes()()
	s.now += Hold - 1
	s.wantBlocked("a/k", true)
	s.wantBlocked("b/k", false)
	s.wantBlocked("c/k", false)
	if got := s.Status().Grace; got != 1 {
		t.Errorf("%v of the grace period are left, want 1ns", got)
	}
	s.now++
	s.wantBlocked("a/k", false)
}

// Otherwise a holder could delay writers again and again by releasing instead of acknowledging.
func TestCL4_ALateReleaseIsPenalizedLikeALateAcknowledgement(t *testing.T) {
	s := established(t)
	c := s.connect()
	c.read("a/1", granted)
	s.wantBlocked("a/1", true)
	s.now += AckTimeout
	c.Release(c.id)
	s.wantBlocked("a/1", false)
	c.read("a/2", slow)
	if stats := s.registry.Stats(); stats.Overdue != 1 || stats.Delays[0].Expired {
		t.Errorf("the registry reports %+v", stats)
	}
}
