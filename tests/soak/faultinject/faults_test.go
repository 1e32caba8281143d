package faultinject

import (
	"context"
	"errors"
	"fmt"
	"os"
	"strings"
	"testing"
	"time"

	"github.com/ringfort/ringfort/client"
	"github.com/ringfort/ringfort/internal/testing/failpoint"
	"github.com/ringfort/ringfort/internal/testing/faults"
)

// cut adds holds to both links to a peer: of what is sent, of what is received.
func cut(s *faults.Set, p faults.Peer, out, in bool) {
	if s.Links == nil {
		s.Links = make(map[string]faults.Link)
	}
	for _, address := range []string{p.Address, p.Gossip} {
		if address == "" {
			continue
		}
		l := s.Links[address]
		l.HoldOut, l.HoldIn = l.HoldOut || out, l.HoldIn || in
		s.Links[address] = l
	}
}

// putAll writes keys that lie in all shards.
func (c *cluster) putAll(value string) error {
	ctx, cancel := context.WithTimeout(c.t.Context(), timeout)
	defer cancel()
	for i := range 60 {
		if _, err := c.kv.Put(ctx, fmt.Sprintf("key-%d", i), []byte(value)); err != nil {
			return err
		}
	}
	return nil
}

func (c *cluster) mustPutAll(value string) {
	c.t.Helper()
	if err := c.putAll(value); err != nil {
		c.t.Fatal(err)
	}
}

// mustReadAll wants each key of putAll to have a value.
func (c *cluster) mustReadAll(value string) {
	c.t.Helper()
	ctx, cancel := context.WithTimeout(c.t.Context(), timeout)
	defer cancel()
	for i := range 60 {
		item, err := c.kv.Get(ctx, fmt.Sprintf("key-%d", i))
		if err != nil || string(item.Value) != value {
			c.t.Fatalf("key-%d is %q, %v; want %q", i, item.Value, err, value)
		}
	}
}

// A leader that is cut off loses its shards to others, and takes part again.
func TestPartitionOfALeader(t *testing.T) {
	c := healthy(t)
	victim, shard := c.aLeader()
	others := c.others(victim)
	var all faults.Set
	for _, o := range others {
		cut(&all, o.peer(), true, true)
		var one faults.Set
		cut(&one, victim.peer(), true, true)
		o.put(t, one)
	}
	victim.put(t, all)
	eventually(t, "another one leads", func() bool {
		l := c.leader(shard, others[0])
		return l != "" && l != victim.Name
	})
	c.mustPutAll("cut")
	eventually(t, "all kinds have struck", func() bool {
		r := victim.report(t).Struck
		return r.BytesHeldOut > 0 && r.DialsHeld > 0 && r.DatagramsDropped > 0
	})
	for _, n := range c.nodes {
		n.put(t, faults.Set{})
	}
	c.served()
	c.mustReadAll("cut")
}

// Only what a leader sends is lost: it still hears, and others lead.
func TestOneWayPartition(t *testing.T) {
	c := healthy(t)
	victim, shard := c.aLeader()
	others := c.others(victim)
	var all faults.Set
	for _, o := range others {
		cut(&all, o.peer(), true, false)
		var one faults.Set
		cut(&one, victim.peer(), false, true)
		o.put(t, one)
	}
	victim.put(t, all)
	eventually(t, "another one leads", func() bool {
		l := c.leader(shard, others[0])
		return l != "" && l != victim.Name
	})
	c.mustPutAll("one way")
	if r := victim.report(t).Struck; r.BytesHeldOut == 0 {
		t.Errorf("%+v", r)
	}
	for _, o := range others {
		if r := o.report(t).Struck; r.BytesHeldIn == 0 {
			t.Errorf("%s: %+v", o.Name, r)
		}
	}
	for _, n := range c.nodes {
		n.put(t, faults.Set{})
	}
	c.served()
	c.mustReadAll("one way")
}

// Resets, delays and Raft messages that are lost, doubled and late harm nobody.
func TestBadLinks(t *testing.T) {
	c := healthy(t)
	victim, _ := c.aLeader()
	var s faults.Set
	s.Links = make(map[string]faults.Link)
	for _, o := range c.others(victim) {
		s.Links[o.Address] = faults.Link{DelayMS: 2, RateKiB: 1 << 10, DropPercent: 5, DuplicatePercent: 10, LatePercent: 10, LateMS: 50}
	}
	victim.put(t, s)
	eventually(t, "all kinds have struck", func() bool {
		c.mustPutAll("bad links")
		if _, err := victim.faults.Reset(t.Context()); err != nil {
			t.Fatal(err)
		}
		r := victim.report(t).Struck
		return r.BytesDelayed > 0 && r.MessagesDropped > 0 && r.MessagesDuplicated > 0 && r.MessagesLate > 0 && r.ConnectionsReset > 0
	})
	victim.put(t, faults.Set{})
	c.served()
	c.mustReadAll("bad links")
}

// A log whose syncs hang ends the process (rule D1), with the code that says so.
func TestSyncsHang(t *testing.T) {
	c := healthy(t)
	victim, shard := c.aLeader()
	victim.put(t, faults.Set{Disk: faults.Disk{Scope: faults.ScopeLog, HangSync: true}})
	eventually(t, "another one leads", func() bool {
		l := c.leader(shard, c.others(victim)[0])
		return l != "" && l != victim.Name
	})
	if r := victim.report(t).Struck; r.SyncsHung == 0 {
		t.Errorf("%+v", r)
	}
	if code := victim.ended(t); code != 7 {
		t.Errorf("exit code %d, want 7", code)
	}
	c.mustPutAll("without one")
}

// A hang that ends in time ends nobody.
func TestSyncsHangAndSlowDownForAWhile(t *testing.T) {
	c := healthy(t)
	victim, _ := c.aLeader()
	victim.put(t, faults.Set{Disk: faults.Disk{HangSync: true}})
	eventually(t, "a sync hangs", func() bool { return victim.report(t).Struck.SyncsHung > 0 })
	victim.put(t, faults.Set{Disk: faults.Disk{SlowSyncMS: 20}})
	eventually(t, "a sync is slow", func() bool { return victim.report(t).Struck.SyncsSlowed > 0 })
	victim.put(t, faults.Set{})
	c.served()
	c.mustPutAll("slow")
}

func TestSyncsFail(t *testing.T) {
	for _, fail := range []string{faults.FailSync, faults.FailWrite} {
		t.Run(fail, func(t *testing.T) {
			c := healthy(t)
			victim, _ := c.aLeader()
			victim.put(t, faults.Set{Disk: faults.Disk{Scope: faults.ScopeLog, Fail: fail}})
			if code := victim.ended(t); code != 6 {
				t.Errorf("exit code %d, want 6", code)
			}
			c.mustPutAll(fail)
		})
	}
}

// Where all disks are full writes are refused for want of space and reads go on; with
// space they go on too.
func TestFullDisks(t *testing.T) {
	c := healthy(t)
	c.mustPutAll("before")
	free := int64(1 << 20)
	for _, n := range c.nodes {
		n.put(t, faults.Set{Disk: faults.Disk{FreeBytes: &free}})
	}
	eventually(t, "puts are refused", func() bool {
		ctx, cancel := context.WithTimeout(t.Context(), 5*time.Second)
		defer cancel()
		_, err := c.kv.Put(ctx, "key-0", []byte("before"))
		return errors.Is(err, client.ErrNoSpace)
	})
	c.mustReadAll("before")
	for _, n := range c.nodes {
		n.put(t, faults.Set{})
	}
	eventually(t, "puts are taken again", func() bool { return c.putAll("after") == nil })
	c.mustReadAll("after")
}

// A clock that jumps shows, and so does one that drifts.
func TestClock(t *testing.T) {
	c := healthy(t)
	victim := c.nodes[0]
	const hour = 3600 * 1000
	ahead := func() time.Duration {
		return time.Until(time.UnixMicro(int64(victim.report(t).WallMicros))).Round(time.Minute)
	}
	if got := ahead(); got != 0 {
		t.Errorf("%s ahead without a fault", got)
	}
	if r := victim.put(t, faults.Set{Clock: faults.Clock{OffsetMS: -hour}}); r.Struck.ClockJumps != 1 {
		t.Errorf("%+v", r.Struck)
	}
	if got := ahead(); got != -time.Hour {
		t.Errorf("%s ahead", got)
	}
	c.mustPutAll("wrong clock")
	r := victim.put(t, faults.Set{})
	if got := ahead(); got != 0 || r.Struck.ClockJumps != 2 {
		t.Errorf("%s ahead after the heal, %+v", got, r.Struck)
	}
}

// A state machine that lags delays and loses nothing.
func TestStalledApply(t *testing.T) {
	c := healthy(t)
	victim, _ := c.aLeader()
	victim.put(t, faults.Set{StallApplyMS: 20})
	c.mustPutAll("stalled")
	if r := victim.report(t).Struck; r.AppliesStalled == 0 {
		t.Errorf("%+v", r)
	}
	victim.put(t, faults.Set{})
	c.mustReadAll("stalled")
}

// A log that nobody reads stops neither reads nor writes (etcd#22214).
func TestBlockedLog(t *testing.T) {
	c := healthy(t)
	for _, n := range c.nodes {
		n.put(t, faults.Set{BlockLog: true})
	}
	// Every level change is logged, and so are many things at this level.
	for _, n := range c.nodes {
		c.logLevel(n, "debug")
	}
	eventually(t, "the output of each log is blocked", func() bool {
		c.mustPutAll("unread")
		for _, n := range c.nodes {
			if n.report(t).Struck.LogWritesBlocked == 0 {
				return false
			}
		}
		return true
	})
	victim, shard := c.aLeader()
	c.transfer(victim, shard) // elections are logged too
	c.mustPutAll("unread")
	c.mustReadAll("unread")
	size := func() int64 {
		info, err := os.Stat(victim.Log)
		if err != nil {
			t.Fatal(err)
		}
		return info.Size()
	}
	blocked := size()
	for _, n := range c.nodes {
		n.put(t, faults.Set{})
		c.logLevel(n, "info")
	}
	eventually(t, "the log goes on", func() bool { return size() > blocked })
}

// A process ends at a failpoint as if killed, and is well at the next start.
func TestCrashAtAFailpoint(t *testing.T) {
	for _, at := range []failpoint.Name{failpoint.LogAppendBefore, failpoint.LogAppendAfter} {
		t.Run(strings.ReplaceAll(string(at), "/", " "), func(t *testing.T) {
			c := healthy(t)
			victim, _ := c.aLeader()
			if hits := victim.report(t).Failpoints[string(at)]; hits == 0 {
				t.Errorf("it was never at %s", at)
			}
			victim.put(t, faults.Set{CrashAt: string(at)})
			c.mustPutAll(string(at))
			if code := victim.ended(t); code != faults.ExitCode {
				t.Errorf("exit code %d, want %d", code, faults.ExitCode)
			}
			c = c.restarted()
			c.served()
			c.mustReadAll(string(at))
		})
	}
}
