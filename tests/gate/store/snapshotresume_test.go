package store

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/raft"

	peerv1 "github.com/ringfort/ringfort/api/peer/v1"
	"github.com/ringfort/ringfort/internal/kverr"
	"github.com/ringfort/ringfort/internal/testing/failpoint"
	"github.com/ringfort/ringfort/raftstore"
	"github.com/ringfort/ringfort/raftstore/group"
	"github.com/ringfort/ringfort/raftstore/snapshot"
	"github.com/ringfort/ringfort/raftstore/storage"
	"github.com/ringfort/ringfort/raftstore/storetest"
	"github.com/ringfort/ringfort/raftstore/transport"
	"github.com/ringfort/ringfort/shardmap"
)

const (
	moveFileBytes = 8 << 10
	moveKeys      = 24 // of 4 KiB each
)

// move is the transfer of shard 2 to a learner on a fourth node. It takes about three seconds.
type move struct {
	*storetest.Cluster
	leading, source, other, receiver *storetest.Node
	learner                          shardmap.Replica
	networks                         map[*transport.Network]bool // of all lives of all nodes
	rng                              *rand.ChaCha8
}

// newMove prepares a move. With delegated, the source is a follower; otherwise it is the leader.
func newMove(t *testing.T, delegated bool) *move {
	m := &move{Cluster: storetest.NewCluster(t, 4), networks: make(map[*transport.Network]bool), rng: rand.NewChaCha8([32]byte{1})}
	for _, n := range m.Nodes {
		n.Stop()
		n.Listen()
	}
	for _, n := range m.Nodes {
		n.Tune = func(o *raftstore.Options) { o.SnapshotFileBytes, o.SnapshotBytesPerSecond = moveFileBytes, 32<<10 }
		n.Start()
	}
	for i := 1; i <= 3; i++ {
		if err := m.Nodes[storetest.NodeID(i)].Store.Create(t.Context(), []shardmap.Record{storetest.Record(2, storetest.WholeRing, 1, 2, 3)}); err != nil {
			t.Fatal(err)
		}
	}
	m.overwrite()
	m.Await("the leader has heard from both followers", time.Minute, func() bool {
		g, current := m.Leader(2), 0
		g.Role().Transport().Followers(func(_ raft.ServerID, p transport.Progress) {
			if p.Acked == g.Role().Raft().LastIndex() {
				current++
			}
		})
		return current == 2
	})
	synctest.Wait()
	var followers []*storetest.Node
	for i := 1; i <= 3; i++ {
		if n := m.Nodes[storetest.NodeID(i)]; n.Group(2) == m.Leader(2) {
			m.leading, m.source = n, n
		} else {
			followers = append(followers, n)
		}
	}
	if m.other, m.receiver = followers[0], m.Nodes[storetest.NodeID(4)]; delegated {
		m.source = followers[1]
	}
	m.learner = shardmap.Replica{ID: 299, Node: m.receiver.ID}
	return m
}

// overwrite changes every key, so that no file of a later view equals one of an earlier view.
func (m *move) overwrite() {
	value := make([]byte, 4<<10)
	for i := range moveKeys {
		_, _ = m.rng.Read(value)
		storetest.MustPut(m.T, m.Leader(2), fmt.Sprint("k", i), string(value))
	}
}

func (m *move) addLearner() {
	g := m.Leader(2)
	if err := m.receiver.Store.CreateBlank(m.T.Context(), g.Record(), m.learner.ID); err != nil {
		m.T.Fatal(err)
	}
	if _, err := g.ChangeMembers(m.T.Context(), group.MemberChange{Epoch: g.Record().MemberEpoch, Learn: m.learner, Source: m.source.ID}); err != nil {
		m.T.Fatal(err)
	}
}

// begin adds the learner, and returns when it has some of the files.
func (m *move) begin() *move {
	m.addLearner()
	m.Await("a third of the snapshot arrives", time.Minute, func() bool { return m.progress().Bytes > 4*moveFileBytes })
	m.total()
	return m
}

func (m *move) progress() snapshot.Progress {
	return m.receiver.Store.Engine().Staging().Progress(2, m.learner.ID)
}

// total adds up the counters of all processes that were running when it was called.
func (m *move) total() (sum transport.Stats) {
	for _, n := range m.Nodes {
		m.networks[n.Network] = true
	}
	for network := range m.networks {
		s := network.Stats()
		sum.SnapshotBytesSent += s.SnapshotBytesSent
		sum.SnapshotBytesResumed += s.SnapshotBytesResumed
		sum.SnapshotsReceived += s.SnapshotsReceived
	}
	return sum
}

// finish waits until the learner equals the leader and nothing of the transfer is left. It returns
// how many bytes were sent twice.
func (m *move) finish() (resent uint64) {
	m.T.Helper()
	m.Await("the learner catches up", time.Minute, func() bool {
		index, hash, err := m.receiver.Group(2).Applied().Hash()
		wantIndex, wantHash, _ := m.Leader(2).Applied().Hash()
		return err == nil && index == wantIndex && hash == wantHash
	})
	time.Sleep(time.Second)
	if st := m.receiver.Store.Engine().Staging().Stats(); st != (snapshot.StagingStats{}) {
		m.T.Errorf("left of the staging: %+v", st)
	}
	size, _ := m.Leader(2).SentTo(m.learner)
	if size < moveKeys<<12 {
		m.T.Errorf("the leader reports a snapshot of %d bytes", size)
	}
	return m.total().SnapshotBytesSent - size
}

func (m *move) transferLeadership() {
	if err := m.Leader(2).TransferLeadership(m.T.Context(), m.other.ID); err != nil {
		m.T.Fatal(err)
	}
}

// disconnect breaks the connections to a node, and refuses new ones for a while.
func disconnect(n *storetest.Node, d time.Duration) {
	n.Server.Stop()
	time.Sleep(d)
	n.Listen()
	n.Serve()
}

func TestSN6_AnInterruptedTransferIsResumed(t *testing.T) {
	powerCut := func(at failpoint.Name) func(*move) {
		return func(m *move) {
			cut := m.receiver.CutPowerAt(at, 50, 1)
			m.Await("the power cut", time.Minute, cut.Happened)
			cut.Restart()
		}
	}
	for name, interrupt := range map[string]func(*move){
		"connection to the receiver": func(m *move) { disconnect(m.receiver, 15*time.Second) },
		"leadership transfer":        (*move).transferLeadership,
		"receiver stops": func(m *move) {
			m.receiver.Stop()
			time.Sleep(15 * time.Second)
			m.receiver.Listen()
			m.receiver.Start()
		},
		"receiver loses power":    func(m *move) { m.receiver.Crash(); m.receiver.Start() },
		"power cut before ingest": powerCut(failpoint.IngestMarked),
		"connection to the source": func(m *move) {
			if m.source == m.leading {
				m.transferLeadership()
			}
			disconnect(m.source, 2*time.Second)
		},
		"leader dies": func(m *move) {
			if m.source == m.leading {
				m.transferLeadership()
			}
			m.Nodes[m.Leader(2).Node()].Crash()
		},
	} {
		for _, delegated := range []bool{false, true} {
			t.Run(fmt.Sprintf("%s/delegated=%t", name, delegated), func(t *testing.T) {
				synctest.Test(t, func(t *testing.T) {
					m := newMove(t, delegated).begin()
					if got := m.progress().Source; got != m.source.ID {
						t.Errorf("the source is %q", got)
					}
					storetest.MustPut(t, m.Leader(2), "k0", "newer than the view")
					interrupt(m)
					resent, total := m.finish(), m.total()
					if resent > 3*moveFileBytes || total.SnapshotBytesResumed < 3*moveFileBytes {
						t.Errorf("%d bytes were sent again, and %d resumed", resent, total.SnapshotBytesResumed)
					}
					if sent, views := m.source.Network.Stats().SnapshotBytesSent, m.source.Store.SnapshotViews(); sent != total.SnapshotBytesSent || views != 0 {
						t.Errorf("the source sent %d of %d bytes, and still has %d views", sent, total.SnapshotBytesSent, views)
					}
				})
			})
		}
	}
}

func TestSN8_ATransferStartsAgainWithoutItsSource(t *testing.T) {
	for name, lose := range map[string]func(*move){
		"it dies":           func(m *move) { m.source.Crash() },
		"it restarts":       func(m *move) { m.source.Crash(); m.source.Start() },
		"it is quarantined": func(m *move) { m.source.Store.Quarantine(m.source.Group(2), errors.New("damaged")) },
	} {
		for _, delegated := range []bool{false, true} {
			t.Run(fmt.Sprintf("%s/delegated=%t", name, delegated), func(t *testing.T) {
				synctest.Test(t, func(t *testing.T) {
					m := newMove(t, delegated).begin()
					m.overwrite()
					lose(m)
					if resent, total := m.finish(), m.total(); resent < 4*moveFileBytes || total.SnapshotBytesResumed != 0 || total.SnapshotsReceived != 1 {
						t.Errorf("%d bytes were sent again: %+v", resent, total)
					}
					if s := m.source.Store; s != nil && s.SnapshotViews() != 0 {
						t.Error("the source still has a view")
					}
				})
			})
		}
	}
}

// The replica has all entries, and its node can be reached, but its answers to appends are lost.
func TestSN8_TheLeaderSendsInsteadOfAReplicaThatItHasNotProbed(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m := newMove(t, true)
		// The transfer waits until the source has the learner's entry. A source that lags declines by itself.
		var silent, reachable atomic.Bool
		m.Lose(func(from, to shardmap.NodeID, msg *peerv1.Message) bool {
			return to == m.receiver.ID && !reachable.Load() || from == m.source.ID && silent.Load() && msg.GetAppendResult() != nil
		})
		m.addLearner()
		time.Sleep(time.Second)
		silent.Store(true)
		time.Sleep(3 * time.Second)
		reachable.Store(true)
		m.finish()
		if sent := m.source.Network.Stats().SnapshotBytesSent; sent != 0 {
			t.Errorf("it sent %d bytes", sent)
		}
	})
}

func TestSN7_OnlyAViewThatTheLogContinuesIsAdopted(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := storetest.NewCluster(t, 1)
		c.Create(storetest.Record(2, storetest.WholeRing, 1))
		g := c.Leader(2)
		storetest.MustPut(t, g, "a", "1")
		store := storetest.StoreOf(g).TestHooks().SnapshotStore(g)
		listed, err := store.List()
		if err != nil {
			t.Fatal(err)
		}
		meta, data, err := store.Open(listed[0].ID)
		if err != nil {
			t.Fatal(err)
		}
		out := data.(transport.SnapshotSource)
		view, err := out.OpenView(t.Context(), &peerv1.ViewRequest{Group: 2})
		if err != nil {
			t.Fatal(err)
		}
		defer view.Release(false)
		for name, change := range map[string]func(*peerv1.SnapshotOffer){
			"of another term": func(o *peerv1.SnapshotOffer) { o.LastTerm++ },
			"after the log":   func(o *peerv1.SnapshotOffer) { o.LastIndex += 100 },
			"before the log":  func(o *peerv1.SnapshotOffer) { o.LastIndex = storage.InitialIndex - 1 },
		} {
			offer := view.Offer()
			change(offer)
			if _, err := out.Adopt("f", offer); kverr.KindOf(err) != kverr.Conflict || meta.Index != listed[0].Index {
				t.Errorf("a view %s: %v; Raft continues after %d", name, err, meta.Index)
			}
		}
		if _, err := out.Adopt("f", view.Offer()); err != nil || meta.Index != g.Status().Applied {
			t.Errorf("its own view: %v; Raft continues after %d", err, meta.Index)
		}
	})
}

// The follower installs the view from before the split, and then applies the split from the log.
func TestSN7_AShardMaySplitWhileItsTransferIsInterrupted(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := storetest.NewCluster(t, 3)
		for _, n := range c.Nodes {
			n.Stop()
			n.Listen()
		}
		for _, n := range c.Nodes {
			n.Tune = func(o *raftstore.Options) {
				o.LogBytesPerShard, o.FlushBytes, o.FlushInterval = 32<<10, 32<<10, time.Second
				o.SnapshotFileBytes, o.SnapshotBytesPerSecond = 16<<10, 8<<10
			}
			n.Start()
		}
		behind := c.Nodes[storetest.NodeID(3)]
		c.Isolate(behind.ID, true)
		c.Create(storetest.Record(2, storetest.WholeRing, 1, 2, 3))
		leader := c.Leader(2)
		storetest.Fill(t, leader, "k", 150)
		storetest.CutLogs(c, leader, 50)
		c.Isolate(behind.ID, false)
		c.Await("some files arrive", time.Minute, func() bool { return behind.Store.StagedBytes() > 4<<10 })
		behind.Server.Stop()
		c.Split(2, 3, shardmap.Slots/2)
		disconnect(behind, time.Second)
		c.Agree(2)
		c.Agree(3)
		if st := behind.Network.Stats(); st.SnapshotsReceived != 1 || st.SnapshotBytesResumed == 0 {
			t.Errorf("%+v", st)
		}
	})
}

func TestSN7_OnlyAFinalRefusalOfTheCurrentLeaderDiscardsTheFiles(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m := newMove(t, true).begin()
		m.receiver.Server.Stop()
		synctest.Wait()
		s, g := m.receiver.Store, m.receiver.Group(2)
		offer := transport.SnapshotOffer{Group: 2, To: g.Replica(), Source: m.source.ID, View: m.progress().View, Arc: storetest.WholeRing}
		s.Engine().Staging().Sweep(time.Now(), func(d snapshot.Descriptor) bool {
			offer.Index, offer.IndexTerm = d.Index, d.Term
			return true
		})
		// The offer's configuration does not name the learner.
		for _, term := range []uint64{g.Role().Raft().CurrentTerm() - 1, g.Role().Raft().CurrentTerm()} {
			offer.Term = term
			if _, err := s.TestHooks().AdmitSnapshot(offer); kverr.KindOf(err) != kverr.Conflict || (s.StagedBytes() == 0) != (term == g.Role().Raft().CurrentTerm()) {
				t.Errorf("an offer of term %d leaves %d bytes: %v", term, s.StagedBytes(), err)
			}
		}
	})
}

// Raft ignores the term in the answer to a heartbeat, and sends such a receiver nothing else.
func TestSN7_ALeaderLearnsOfItsReceiversLaterTerm(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m := newMove(t, true).begin()
		g := m.receiver.Group(2)
		if err := g.Log().SetUint64([]byte("CurrentTerm"), g.Role().Raft().CurrentTerm()+5); err != nil {
			t.Fatal(err)
		}
		m.receiver.Crash()
		m.receiver.Start()
		if resent := m.finish(); resent > 3*moveFileBytes {
			t.Errorf("%d bytes were sent again", resent)
		}
	})
}

// A source that is short of space may drop every view before the end of its transfer.
func TestSN9_TheLeaderSendsInsteadOfASourceThatDropsItsViews(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m := newMove(t, true).begin()
		m.Await("the leader becomes the source", time.Minute, func() bool {
			p := m.progress()
			if p.Source == m.source.ID && p.Bytes > 4*moveFileBytes {
				m.source.Store.Engine().Sending().Sweep(time.Now(), func(snapshot.Route, bool) error { return errors.New("no space") })
			}
			return p.Source == m.leading.ID
		})
		m.finish()
	})
}

func TestSN9_AnAbandonedTransferLeavesNothing(t *testing.T) {
	for name, abandon := range map[string]func(*move){
		"the receiver stays away": func(m *move) {
			m.receiver.Server.Stop()
			time.Sleep(snapshot.Grace - time.Second)
			if m.source.Store.SnapshotViews() != 1 || m.receiver.Store.StagedBytes() == 0 || m.leading.Store.Flusher().Stats().Pins == 0 {
				m.T.Error("the view, the files or the log were given up early")
			}
			time.Sleep(5 * time.Second)
			if views, pins := m.source.Store.SnapshotViews(), m.leading.Store.Flusher().Stats().Pins; views != 0 || pins != 0 {
				m.T.Errorf("%d views and %d pins are left", views, pins)
			}
		},
		"its replica is retired": func(m *move) {
			if err := m.receiver.Store.Retire(m.T.Context(), 2, m.learner.ID); err != nil {
				m.T.Fatal(err)
			}
			time.Sleep(2 * time.Second)
		},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				m := newMove(t, true).begin()
				abandon(m)
				if names, err := m.receiver.FS.List("data/staging"); err != nil || len(names) != 0 {
					t.Errorf("staged: %v, %v", names, err)
				}
			})
		})
	}
}
