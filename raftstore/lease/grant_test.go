package lease

import (
	"fmt"
	"testing"
	"time"

	"github.com/ringfort/ringfort/raftstore/state"
	"github.com/ringfort/ringfort/raftstore/state/replica"
)

func TestCL2_NoLeaseWhileAWriteIsInFlight(t *testing.T) {
	s := established(t)
	c := s.connect()
	_, first := s.Admit([]state.Op{put("a/k")})
	_, second := s.Admit([]state.Op{put("a/k")})
	c.read("a/k", written)
	s.Applied(first, s.stored)
	c.read("a/k", written)
	s.Applied(second, s.stored)
	c.read("a/k", granted)
}

func TestCL2_AWriteDuringTheReadCancelsTheGrant(t *testing.T) {
	s := established(t)
	c := s.connect()
	claim := c.claim("a/k")
	s.wantBlocked("a/k", true)
	c.settle(claim, &replica.Value{}, written)
	s.wantBlocked("a/k", false) // nothing was granted, so no acknowledgement is needed
}

func TestCL2_RefusedClaimsLeaveNoCallback(t *testing.T) {
	s := established(t)
	c := s.connect()
	c.settle(c.claim("a/k"), &replica.Value{Found: true, Expires: 1}, hasTTL)
	c.settle(c.claim("a/k"), &replica.Value{WrongShard: true}, changing)
	c.settle(c.claim("a/k"), nil, changing)
	wantBytes(t, s.registry, 0, "")
	s.wantBlocked("a/k", false)

	claim := c.claim("a/k")
	s.Close()
	c.settle(claim, &replica.Value{}, changing)
	c.read("a/k", changing)
}

func TestCL4_AFailedReadKeepsAnEarlierGrant(t *testing.T) {
	s := established(t)
	c := s.connect()
	c.read("a/k", granted)
	c.settle(c.claim("a/k"), nil, changing)
	s.wantBlocked("a/k", true)
}

func TestCL3_AnExpiredLeaseIsNeverValidAgain(t *testing.T) {
	s := established(t)
	c := s.connect()
	c.read("a/k", granted)
	old := c.id
	s.now += Hold
	s.wantBlocked("a/k", false)
	if c.renew() {
		t.Fatal("an expired lease was renewed")
	}
	if c.read("a/other", granted); c.id <= old {
		t.Fatalf("lease %d follows lease %d", c.id, old)
	}
}

func TestCL3_ARenewalExtendsTheLeaseBeforeItIsConfirmed(t *testing.T) {
	s := established(t)
	c := s.connect()
	c.read("a/k", granted)
	s.now += Hold - 1
	renewal, ok := c.Renew(c.id)
	if !ok || len(c.notices) > 0 {
		t.Fatalf("renewed: %t, with the notices %v", ok, c.notices)
	}
	if c.renew() {
		t.Error("renewals are not limited in rate")
	}
	if renewal.Confirm(7); len(c.notices) != 1 || c.notices[0].Renewed != 7 || c.notices[0].Id != c.id {
		t.Fatalf("the confirmation is %v", c.notices)
	}
	s.now += Hold - 1
	s.wantBlocked("a/k", true)
}

func TestCL3_NoConfirmationAfterTheLeadershipHasEnded(t *testing.T) {
	s := established(t)
	c := s.connect()
	c.read("a/k", granted)
	renewal, _ := c.Renew(c.id)
	s.Close()
	if renewal.Confirm(7); len(c.notices) > 0 {
		t.Fatalf("the holder was sent %v", c.notices)
	}
}

func TestP9_CallbacksAreBoundedPerHolderAndPerNode(t *testing.T) {
	const each, key = 3, "a/0"
	s := established(t)
	s.registry = NewRegistry(int64(holderShare * each * (callbackBytes + len(key))))
	var last *stream
	for range holderShare {
		last = s.connect()
		for k := range each {
			last.read(fmt.Sprint("a/", k), granted)
		}
		last.read("a/9", full)
		last.read(key, granted) // it has this callback already
	}
	wantBytes(t, s.registry, holderShare*each, key)
	late := s.connect()
	late.read(key, full)
	last.Release(last.id)
	late.read(key, granted)
	s.now += Hold
	s.Tick()
	wantBytes(t, s.registry, 0, key)
}

func TestP9_AFullHolderHasItsOldLeaseRecycled(t *testing.T) {
	s := established(t)
	s.registry = NewRegistry(int64(holderShare * (callbackBytes + len("a/0"))))
	c := s.connect()
	c.read("a/0", granted)
	if c.read("a/1", full); len(c.notices) > 0 {
		t.Fatalf("a young lease was revoked: %v", c.notices)
	}
	c.keepFor(recycleAfter)
	if c.read("a/1", full); len(c.notices) != 1 || !c.notices[0].Ended {
		t.Fatalf("the holder was sent %v, want the end of its lease", c.notices)
	}
	s.now += 100 * time.Millisecond
	if c.read("a/1", pending); c.renew() {
		t.Error("a revoked lease was renewed")
	}
	s.wantBlocked("a/0", true) // revoked, and never just dropped
	c.acknowledge()
	c.read("a/1", granted)
}
