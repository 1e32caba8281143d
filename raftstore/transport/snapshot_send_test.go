package transport

import (
	"context"
	"errors"
	"net"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/google/go-cmp/cmp"
	"github.com/hashicorp/raft"
	"google.golang.org/grpc"

	"github.com/ringfort/ringfort/internal/kverr"
	"github.com/ringfort/ringfort/shardmap"
)

func TestSnapshot_ArrivesWhole(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newShipment(t, nil)
		defer s.close()
		s.raft(s.b)
		resp, err := s.send()
		if err != nil || !resp.Success || resp.Term != 10 || string(resp.ID) != string(s.b.LocalAddr()) {
			t.Fatalf("%+v, %v", resp, err)
		}
		want := SnapshotOffer{
			Node: "n1", Group: testGroup, From: 101, To: 102, Term: 9, Index: 700, IndexTerm: 8,
			Configuration:      raft.Configuration{Servers: []raft.Server{{ID: "n1/r101", Address: "n1/r101"}}},
			ConfigurationIndex: 650, Arc: shardmap.Arc{From: 5, To: 50}, ArcEpoch: 3, Bytes: 12000, TableFormat: 7, Source: "n1", View: "v",
		}
		if diff := cmp.Diff([]SnapshotOffer{want}, s.offers); diff != "" {
			t.Error(diff)
		}
		r := s.installed[0]
		if string(r.ID) != "n1/r101" || string(r.Addr) != "n1/r101" || r.ProtocolVersion != 3 || r.SnapshotVersion != 1 ||
			r.Term != 9 || r.LastLogIndex != 700 || r.LastLogTerm != 8 || r.ConfigurationIndex != 650 {
			t.Errorf("raft got %+v", r)
		}
		if diff := cmp.Diff(raft.EncodeConfiguration(testMeta().Configuration), r.Configuration); diff != "" {
			t.Error(diff)
		}
		s.wantWhole()
		s.wantIdle()
		sent, received := s.nodes[0].net.Stats(), s.nodes[1].net.Stats()
		if sent != (Stats{SnapshotsSent: 2, SnapshotBytesSent: 24000}) ||
			received != (Stats{SnapshotsReceived: 2, SnapshotBytesReceived: 24000}) {
			t.Errorf("%+v, %+v", sent, received)
		}
	})
}

// TestSnapshot_SourceDiesAtEveryStep: whatever the sender had sent when its group
// closed, the receiver keeps nothing and takes the next one.
func TestSnapshot_SourceDiesAtEveryStep(t *testing.T) {
	for _, how := range []string{"group closed", "network closed", "source broken"} {
		t.Run(how, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				probe := &fakeSource{files: 3, pieces: 4, size: 1000}
				for n := range probe.steps() {
					s := newShipment(t, nil)
					s.raft(s.b)
					broken := errors.New("unreadable")
					s.source.before = func(step int) {
						if step != n {
							return
						}
						synctest.Wait()
						switch how {
						case "group closed":
							_ = s.a.Close()
						case "network closed":
							go s.nodes[0].net.Close()
							synctest.Wait() // until all that it cancels is cancelled
						case "source broken":
							s.a.mu.Lock()
							s.a.mu.sending[s.b.LocalAddr()].cancel(broken)
							s.a.mu.Unlock()
						}
					}
					start := time.Now()
					_, err := s.send()
					if err == nil || time.Since(start) > 0 {
						t.Errorf("step %d: %v after %s", n, err, time.Since(start))
					}
					if how == "source broken" && !errors.Is(err, broken) {
						t.Errorf("step %d: %v", n, err)
					}
					s.wantIdle()
					if r := s.last(); !r.wasAborted() || len(s.installed) != 0 {
						t.Errorf("step %d: aborted %t, installed %d", n, r.wasAborted(), len(s.installed))
					}
					if how == "group closed" {
						s.a = s.nodes[0].group(testGroup)
					}
					if how != "network closed" {
						s.wantWhole()
					}
					s.close()
				}
			})
		})
	}
}

// TestSnapshot_BusyIsAskedAgain, within bounds; another refusal is not.
func TestSnapshot_BusyIsAskedAgain(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newShipment(t, nil)
		defer s.close()
		s.raft(s.b)
		free := time.Now().Add(6 * time.Second)
		s.refuse = func(SnapshotOffer) error {
			if time.Now().Before(free) {
				return refusal(kverr.Overloaded)
			}
			return nil
		}
		if resp, err := s.send(); err != nil || !resp.Success || time.Since(free) > time.Second {
			t.Errorf("%v, %s late", err, time.Since(free))
		}
		for kind, want := range map[kverr.Kind]time.Duration{
			kverr.Overloaded: 10 * time.Second, kverr.Conflict: 0, kverr.Format: 0, kverr.Unavailable: 0, kverr.Closed: 0,
		} {
			s.refuse = func(SnapshotOffer) error { return refusal(kind) }
			start := time.Now()
			if _, err := s.send(); err == nil || time.Since(start) < want || time.Since(start) > want+time.Second {
				t.Errorf("%s: %v after %s", kind, err, time.Since(start))
			}
		}
		if st := s.nodes[1].net.Stats(); st.SnapshotOffersRefused < 20 || st.SnapshotReceivesFailed != 0 {
			t.Errorf("%+v", st)
		}
		s.wantWhole()
	})
}

// slowConn lets so many bytes per second through, or none while it is held.
type slowConn struct {
	net.Conn
	perSecond int
	held      *atomic.Bool
}

func (c slowConn) Write(b []byte) (int, error) {
	for c.held.Load() {
		time.Sleep(100 * time.Millisecond)
	}
	if c.perSecond > 0 {
		time.Sleep(time.Duration(len(b)) * time.Second / time.Duration(c.perSecond))
	}
	return c.Conn.Write(b)
}

// TestSnapshot_SlowLink: a transfer may last as long as it gets on; a link that
// carries nothing ends it.
func TestSnapshot_SlowLink(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var held atomic.Bool
		s := newShipment(t, func(i int, x *testNode) {
			if i == 1 {
				x.wrap = func(c net.Conn) net.Conn { return slowConn{c, 20 << 10, &held} }
			}
		})
		defer s.close()
		s.raft(s.b)
		s.source.size = 64 << 10
		start := time.Now()
		resp, err := s.send()
		if took := time.Since(start); err != nil || !resp.Success || took < 30*time.Second {
			t.Errorf("%v after %s", err, took)
		}
		s.source.before = func(step int) {
			if step == 5 {
				held.Store(true)
			}
		}
		start = time.Now()
		_, err = s.send()
		wantKind(t, "held", err, kverr.Unavailable)
		if took := time.Since(start); took > 60*time.Second {
			t.Errorf("given up after %s", took)
		}
		held.Store(false)
		time.Sleep(20 * time.Second)
		s.source.size = 1000
		s.wantWhole()
		s.wantIdle()
	})
}

// TestSnapshot_Turns: two at a time leave a node; a third waits, without being
// opened or offered, until there is a turn or its group closes.
func TestSnapshot_Turns(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newShipment(t, nil)
		defer s.close()
		const groups = 5
		var from, to []*Group
		for id := range uint64(groups) {
			from, to = append(from, s.nodes[0].group(100+id)), append(to, s.nodes[1].group(100+id))
			s.raft(to[id])
		}
		s.source.before = func(step int) {
			if step == 1 {
				time.Sleep(5 * time.Second)
			}
		}
		start := time.Now()
		errs := make(chan error, groups)
		for i := range groups {
			go func() {
				_, err := s.sendTo(from[i], to[i].LocalAddr())
				errs <- err
			}()
			time.Sleep(time.Millisecond)
		}
		if n := s.offered(); n != 2 || s.nodes[0].net.Stats().SnapshotsSending != groups {
			t.Errorf("%d offers at a time", n)
		}
		if n := s.source.opened(); n != 2 {
			t.Errorf("%d sources are open while two snapshots are sent", n)
		}
		_ = from[4].Close()
		wantKind(t, "closed while it waits", <-errs, kverr.Closed)
		for range groups - 1 {
			if err := <-errs; err != nil {
				t.Error(err)
			}
		}
		if took := time.Since(start).Round(time.Second); took != 10*time.Second || s.offered() != 4 {
			t.Errorf("%d transfers took %s", s.offered(), took)
		}
	})
}

// TestSnapshot_ANodeThatIsDownHoldsNoTurn, and is waited for: raft would sleep
// longer and longer after each failure.
func TestSnapshot_ANodeThatIsDownHoldsNoTurn(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newShipment(t, nil)
		defer s.close()
		s.raft(s.b)
		down := s.lan.join(t)
		down.stopServer()
		errs := make(chan error, 3)
		start := time.Now()
		for id := range uint64(3) {
			g := s.nodes[0].group(100 + id)
			go func() {
				_, err := s.sendTo(g, raft.ServerAddress(ServerID(down.id, down.replica())))
				errs <- err
			}()
		}
		unknown := s.nodes[0].group(99)
		go func() {
			_, err := s.sendTo(unknown, "n9/r109")
			if took := time.Since(start); took < offerTimeout-time.Second {
				t.Errorf("a node without address is given up after %s", took)
			}
			errs <- err
		}()
		time.Sleep(time.Millisecond)
		s.wantWhole()
		if took := time.Since(start); took > time.Second {
			t.Errorf("a healthy node waited %s", took)
		}
		for range 4 {
			wantKind(t, "down", <-errs, kverr.Unavailable)
		}
		if took := time.Since(start); took < offerTimeout || took > offerTimeout+2*time.Second {
			t.Errorf("given up after %s", took)
		}
		s.nodes[1].stopServer()
		done := s.sending()
		time.Sleep(7 * time.Second)
		s.nodes[1].startServer()
		if err := <-done; err != nil {
			t.Errorf("a node that comes back within %s: %v", offerTimeout, err)
		}
	})
}

// TestSnapshot_ANewerOneSupersedes: what an earlier leadership still sends would only
// keep the receiver busy.
func TestSnapshot_ANewerOneSupersedes(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newShipment(t, nil)
		defer s.close()
		s.raft(s.b)
		s.source.before = func(step int) {
			if step == 2 {
				time.Sleep(9 * time.Second)
			}
		}
		first := s.sending()
		time.Sleep(time.Second)
		second := &fakeSource{files: 1, pieces: 1, size: 10}
		var resp raft.InstallSnapshotResponse
		// A newer term would also end the first through its follower, and race to name the cause.
		sameTerm, start := testRequest(), time.Now()
		if err := s.a.InstallSnapshot("", s.b.LocalAddr(), sameTerm, &resp, second); err != nil || !resp.Success || time.Since(start) > time.Second {
			t.Errorf("%v after %s", err, time.Since(start))
		}
		wantKind(t, "the first", <-first, kverr.Closed)
		s.wantIdle()
		if len(s.a.mu.sending) != 0 {
			t.Error("not forgotten")
		}
	})
}

// TestSnapshot_OtherTrafficGoesOn while a transfer fills all windows and its
// receiver's disk is slow.
func TestSnapshot_OtherTrafficGoesOn(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newShipment(t, nil)
		defer s.close()
		s.raft(s.b)
		s.source.size, s.source.pieces, s.source.files = 256<<10, 15, 4
		s.prepare = func(r *fakeReceiver) {
			r.at = func(int) error { time.Sleep(200 * time.Millisecond); return nil }
		}
		other, others := s.nodes[0].group(500), s.nodes[1].group(500)
		s.raft(others)
		done := s.sending()
		for range 50 {
			start := time.Now()
			if err := vote(other, others); err != nil || time.Since(start) > 0 {
				t.Fatalf("%v after %s", err, time.Since(start))
			}
			time.Sleep(200 * time.Millisecond)
		}
		if err := <-done; err != nil {
			t.Error(err)
		}
	})
}

// join adds a node that can reach all and be reached.
func (l *lan) join(t *testing.T) *testNode {
	t.Helper()
	x := &testNode{lan: l, id: nodeName(len(l.nodes))}
	x.cluster.Store("c1")
	x.opts = Options{
		Self: x.id, ClusterID: func() string { return "c1" },
		Dial: func(_ context.Context, to shardmap.NodeID) (*grpc.ClientConn, error) { return l.conn(x.id, to) },
	}
	l.nodes = append(l.nodes, x)
	x.start()
	return x
}

// TestSnapshot_AFullPeerIsOfferedItUntilItHasRoom: nobody can help it, and both sides
// know why it stands still.
func TestSnapshot_AFullPeerIsOfferedItUntilItHasRoom(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newShipment(t, nil)
		defer s.close()
		s.raft(s.b)
		room := time.Now().Add(5 * time.Minute)
		s.refuse = func(SnapshotOffer) error {
			if time.Now().Before(room) {
				return refusal(kverr.NoSpace)
			}
			return nil
		}
		done := s.sending()
		follower := raft.ServerID(s.b.LocalAddr())
		for range 10 {
			time.Sleep(25 * time.Second)
			if p, _ := s.a.FollowerProgress(follower); !p.NoSpace || !s.b.Declining() {
				t.Fatalf("%s before there is room: %+v, declining %t", time.Until(room), p, s.b.Declining())
			}
		}
		if err := <-done; err != nil || time.Since(room) > time.Second {
			t.Errorf("%v, %s late", err, time.Since(room))
		}
		if p, _ := s.a.FollowerProgress(follower); p.NoSpace {
			t.Error("it is still taken for full")
		}
		s.wantWhole()
		s.wantIdle()
	})
}
