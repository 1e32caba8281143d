package transport

import (
	"errors"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/raft"

	peerv1 "github.com/ringfort/ringfort/api/peer/v1"
	"github.com/ringfort/ringfort/internal/kverr"
	"github.com/ringfort/ringfort/shardmap"
)

// entriesUpTo is an append of one entry by the leader of a term.
func entriesUpTo(term, index, commit uint64) *raft.AppendEntriesRequest {
	return &raft.AppendEntriesRequest{Term: term, PrevLogEntry: index - 1, PrevLogTerm: 1, LeaderCommitIndex: commit,
		Entries: []*raft.Log{{Index: index, Term: term}}}
}

func (g *Group) send(to *Group, r *raft.AppendEntriesRequest) error {
	return g.AppendEntries("", to.LocalAddr(), r, &raft.AppendEntriesResponse{})
}

func TestFollowerProgress(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newLossyNetwork(1)
		l, a, b := pair(t, w.over)
		defer l.close()
		go answerAll(b)
		id := raft.ServerID(b.LocalAddr())
		if _, known := a.FollowerProgress(id); known {
			t.Error("a follower that was never sent anything is known")
		}
		if err := a.send(b, entriesUpTo(3, 7, 9)); err != nil {
			t.Fatal(err)
		}
		start := time.Now()
		p, known := a.FollowerProgress(id)
		want := Progress{Term: 3, Acked: 7, Committed: 7, Moved: start, LastContact: start, LastAppend: start}
		if !known || p != want {
			t.Errorf("after an append: %+v, expected %+v", p, want)
		}
		time.Sleep(time.Second)
		if err := a.send(b, &raft.AppendEntriesRequest{Term: 3}); err != nil { // a heartbeat
			t.Fatal(err)
		}
		want.LastContact = time.Now()
		if p, _ = a.FollowerProgress(id); p != want {
			t.Errorf("after a heartbeat: %+v, expected %+v", p, want)
		}
		w.cut(nodeName(0), nodeName(1))
		asked := time.Now()
		failed := make(chan error)
		go func() { failed <- a.send(b, entriesUpTo(3, 8, 9)) }()
		synctest.Wait()
		want.LastAppend, want.Waiting = asked, true
		if p, _ = a.FollowerProgress(id); p != want {
			t.Errorf("with an outstanding append: %+v, expected %+v", p, want)
		}
		wantKind(t, "lost append", <-failed, kverr.Unavailable)
		want.Waiting, want.Failures = false, 1
		if p, _ = a.FollowerProgress(id); p != want {
			t.Errorf("after a lost append: %+v, expected %+v", p, want)
		}
		w.heal()
		if err := a.send(b, entriesUpTo(4, 9, 0)); err != nil { // a new term, so nothing is held back
			t.Fatal(err)
		}
		if p, _ = a.FollowerProgress(id); p.Term != 4 || p.Acked != 9 || p.Failures != 0 {
			t.Errorf("in the next term: %+v", p)
		}
	})
}

// TestLive_Backoff_AppendsWaitForAHeartbeat: one failure per outage. Were it one
// per attempt, raft would be asleep for seconds when the peer is back.
func TestLive_Backoff_AppendsWaitForAHeartbeat(t *testing.T) {
	for _, outage := range []struct {
		what       string
		start, end func(l *lan, w *lossyNetwork, b *Group)
	}{
		{"hangs", func(_ *lan, w *lossyNetwork, _ *Group) { w.isolate(nodeName(1)) },
			func(_ *lan, w *lossyNetwork, _ *Group) { w.heal() }},
		{"refuses connections", func(l *lan, _ *lossyNetwork, _ *Group) { l.nodes[1].stopServer() },
			func(l *lan, _ *lossyNetwork, _ *Group) { l.nodes[1].startServer() }},
		{"lacks the replica", func(_ *lan, _ *lossyNetwork, b *Group) { _ = b.Close() },
			func(l *lan, _ *lossyNetwork, _ *Group) { go answerAll(l.nodes[1].group(testGroup)) }},
	} {
		t.Run(outage.what, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				w := newLossyNetwork(1)
				l, a, b := pair(t, w.over)
				defer l.close()
				go answerAll(b)
				if err := a.send(b, entriesUpTo(1, 7, 7)); err != nil {
					t.Fatal(err)
				}
				outage.start(l, w, b)
				stop, stopped := make(chan struct{}), make(chan struct{})
				go func() { // as raft's heartbeat goroutine does
					defer close(stopped)
					for {
						_ = heartbeat(a, b)
						select {
						case <-stop:
							return
						case <-time.After(100 * time.Millisecond):
						}
					}
				}()
				sent := make(chan time.Time)
				failures := 0
				entry := entriesUpTo(1, 8, 8)
				raftSleeps := func() time.Duration { return 10 * time.Millisecond << max(min(failures, 12)-2, 0) }
				go func() { // as raft's replicator does
					for a.send(b, entry) != nil {
						failures++
						time.Sleep(raftSleeps())
					}
					sent <- time.Now()
				}()
				time.Sleep(10 * time.Minute)
				outage.end(l, w, b)
				back := time.Now()
				if late := (<-sent).Sub(back); late > 2200*time.Millisecond {
					t.Errorf("the entry arrived %v after the peer was back", late)
				}
				if entry.Entries != nil {
					t.Error("a held append keeps its entries in memory")
				}
				if failures > 3 {
					t.Errorf("raft saw %d failures in one outage and would sleep %v", failures, raftSleeps())
				}
				close(stop)
				<-stopped
			})
		})
	}
}

// TestGroup_DelayedAppendsEnd: whatever holds an append back, these end it.
func TestGroup_DelayedAppendsEnd(t *testing.T) {
	id := func(b *Group) raft.ServerID { return raft.ServerID(b.LocalAddr()) }
	for _, c := range []struct {
		what  string
		end   func(a, b *Group)
		kind  kverr.Kind
		final bool // for good: the next append of the term fails at once too
	}{
		{"interrupted", func(a, b *Group) { a.Interrupt(id(b)) }, kverr.Unavailable, false},
		{"deposed", func(a, _ *Group) { a.CancelUpTo(1) }, kverr.NotLeader, true},
		{"a later term", func(a, b *Group) { _, _ = a.follower(id(b), 2) }, kverr.NotLeader, true},
		{"a candidature", func(a, b *Group) {
			go func() {
				_ = a.RequestVote("", b.LocalAddr(), &raft.RequestVoteRequest{Term: 2}, &raft.RequestVoteResponse{})
			}()
		}, kverr.NotLeader, true},
		{"removed", func(a, _ *Group) { a.SetMembers(func(raft.ServerID) bool { return false }) }, kverr.Closed, true},
		{"closed", func(a, _ *Group) { _ = a.Close() }, kverr.Closed, true},
	} {
		t.Run(c.what, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				w := newLossyNetwork(1)
				l, a, b := pair(t, w.over)
				defer l.close()
				w.isolate(nodeName(1))
				wantKind(t, "the first append", a.send(b, entriesUpTo(1, 7, 7)), kverr.Unavailable)
				held := make(chan error, 1)
				go func() { held <- a.send(b, entriesUpTo(1, 7, 7)) }()
				time.Sleep(time.Minute)
				select {
				case err := <-held:
					t.Fatalf("it was not held back: %v", err)
				default:
				}
				start := time.Now()
				c.end(a, b)
				synctest.Wait()
				select {
				case err := <-held:
					wantKind(t, "the held append", err, c.kind)
				default:
					t.Fatal("it did not end")
				}
				if c.final {
					wantKind(t, "a later append of the term", a.send(b, entriesUpTo(1, 7, 7)), c.kind)
					wantKind(t, "a later heartbeat of the term", heartbeat(a, b), c.kind)
				}
				if took := time.Since(start); took != 0 {
					t.Errorf("that took %v", took)
				}
			})
		})
	}
}

// TestCancelUpTo_EndsOutstandingCalls: a heartbeat of a deposed leader that waits for
// its link must not arrive when the link is up.
func TestCancelUpTo_EndsOutstandingCalls(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newLossyNetwork(1)
		l, a, b := pair(t, w.over)
		defer l.close()
		w.isolate(nodeName(1))
		errs := make(chan error)
		go func() { errs <- heartbeat(a, b) }()
		synctest.Wait()
		start := time.Now()
		a.CancelUpTo(1)
		if err := <-errs; err == nil || time.Since(start) != 0 {
			t.Errorf("after %v: %v", time.Since(start), err)
		}
		if err := a.send(b, &raft.AppendEntriesRequest{Term: 2}); errors.Is(err, kverr.NotLeader) {
			t.Errorf("a leadership that is not over was stopped: %v", err)
		}
	})
}

func TestKnownCommit(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var kept []*peerv1.AppendEntries
		l, a, b := pair(t, func(i int, x *testNode) {
			x.opts.Intercept = func(_ shardmap.NodeID, m *peerv1.Message, send func(*peerv1.Message)) {
				if m.GetAppend() != nil {
					kept = append(kept, m.GetAppend())
				}
				send(m)
			}
		})
		defer l.close()
		go answerAll(b)
		if err := heartbeat(a, b); err != nil {
			t.Fatal(err)
		}
		if h := b.KnownCommit(); h != (KnownCommit{}) {
			t.Errorf("a sender that does not say has a commit index: %+v", h)
		}
		commit := uint64(40)
		a.SetCommitIndex(func() uint64 { return commit })
		if err := heartbeat(a, b); err != nil {
			t.Fatal(err)
		}
		if h := b.KnownCommit(); h != (KnownCommit{Term: 1, Index: 40, At: time.Now()}) {
			t.Errorf("got %+v", h)
		}
		// Raft must never see it: it would commit its own last index (S2).
		if last := kept[len(kept)-1]; last.GetLeaderCommit() != 0 || last.GetKnownCommit() != 40 {
			t.Errorf("a heartbeat with %v", last)
		}
		commit = 30
		_ = heartbeat(a, b) // overtaken
		if h := b.KnownCommit(); h.Index != 40 {
			t.Errorf("the index fell to %d within a term", h.Index)
		}
		_ = a.send(b, &raft.AppendEntriesRequest{Term: 2})
		if h := b.KnownCommit(); h.Term != 2 || h.Index != 30 {
			t.Errorf("of a new leader: %+v", h)
		}
	})
}

// A follower without room declines entries, not heartbeats, and gets them soon
// after it has room: raft saw no failure.
func TestEntriesWaitForRoom(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l, a, b := pair(t, nil)
		defer l.close()
		go answerAll(b)
		var room atomic.Bool
		var largest atomic.Int64
		l.nodes[1].net.OnEntries(func(_ uint64, bytes int) bool {
			largest.Store(int64(bytes))
			return room.Load()
		})
		r := entriesUpTo(3, 7, 9)
		r.Entries[0].Data = make([]byte, 1000)
		start := time.Now()
		done := make(chan error, 1)
		go func() { done <- a.send(b, r) }()
		time.Sleep(20 * time.Second)
		if err := a.send(b, &raft.AppendEntriesRequest{Term: 3}); err != nil {
			t.Errorf("a heartbeat: %v", err)
		}
		select {
		case err := <-done:
			t.Fatalf("the append ended without room: %v", err)
		default:
		}
		if largest.Load() != 1000 {
			t.Errorf("asked for %d bytes; want 1000", largest.Load())
		}
		if p, _ := a.FollowerProgress(raft.ServerID(b.LocalAddr())); p.Failures > 0 {
			t.Errorf("%d failures were counted", p.Failures)
		}
		room.Store(true)
		healed := time.Now()
		if err := <-done; err != nil {
			t.Errorf("the append: %v", err)
		}
		if took := time.Since(healed); took > noSpacePause+100*time.Millisecond {
			t.Errorf("%v after %v without room the entries were still not there", took, healed.Sub(start))
		}
	})
}

// Who waits for a follower's room can be called back.
func TestEntriesThatWaitForRoomCanBeInterrupted(t *testing.T) {
	for name, end := range map[string]func(a, b *Group){
		"interrupted": func(a, b *Group) { a.Interrupt(raft.ServerID(b.LocalAddr())) },
		"deposed":     func(a, _ *Group) { a.CancelUpTo(3) },
		"muted":       func(a, _ *Group) { a.SetSendMode(SendNone) },
		"closed":      func(a, _ *Group) { _ = a.Close() },
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				l, a, b := pair(t, nil)
				defer l.close()
				go answerAll(b)
				l.nodes[1].net.OnEntries(func(uint64, int) bool { return false })
				done := make(chan error, 1)
				go func() { done <- a.send(b, entriesUpTo(3, 7, 9)) }()
				time.Sleep(10*time.Second + noSpacePause/3) // in the middle of a pause
				start := time.Now()
				end(a, b)
				err := <-done
				if err == nil || errors.Is(err, kverr.NoSpace) {
					t.Errorf("it ended with %v", err)
				}
				most := time.Duration(0)
				if name == "muted" { // the next try finds out
					most = noSpacePause
				}
				if took := time.Since(start); took > most {
					t.Errorf("it took %v", took)
				}
			})
		})
	}
}
