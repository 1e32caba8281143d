package groups

import (
	"context"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	peerv1 "github.com/ringfort/ringfort/api/peer/v1"
	"github.com/ringfort/ringfort/internal/clock"
	"github.com/ringfort/ringfort/raftstore"
	"github.com/ringfort/ringfort/raftstore/group/readindex"
	"github.com/ringfort/ringfort/raftstore/state/replica"
	"github.com/ringfort/ringfort/raftstore/storetest"
	"github.com/ringfort/ringfort/raftstore/transport"
	"github.com/ringfort/ringfort/shardmap"
)

// A read that arrives while an entry is committed and not yet applied must wait
// for it: another replica may have applied it and shown it to somebody.
func TestR2_ReadWaitsForTheCommitIndex(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var hold atomic.Bool
		resume := make(chan struct{})
		c := storetest.NewCluster(t, 3)
		n := c.Nodes[storetest.NodeID(1)]
		n.Stop()
		n.Tune = func(o *raftstore.Options) {
			o.Hooks.BeforeApply = func(shardmap.ShardID) {
				if hold.Load() {
					<-resume
				}
			}
		}
		n.Start()
		c.Create(storetest.Record(2, storetest.WholeRing, 1, 2, 3))
		g := c.Leader(2)
		if g.Node() != storetest.NodeID(1) {
			t.Fatal("the test needs node 1 to lead")
		}
		storetest.MustPut(t, g, "a", "1")
		hold.Store(true)
		done := make(chan struct{})
		go func() {
			defer close(done)
			storetest.MustPut(t, g, "a", "2")
		}()
		applied := g.Status().Applied
		for g.Role().Raft().CommitIndex() <= applied {
			time.Sleep(time.Millisecond)
		}
		read := make(chan replica.Value, 1)
		g.Get(&replica.Read{Keys: [][]byte{[]byte("a")}, Deadline: time.Now().Add(time.Minute),
			Done: func(v []replica.Value, _ uint64, err error) {
				if err != nil {
					t.Error(err)
					close(read)
					return
				}
				read <- v[0]
			}})
		synctest.Wait()
		time.Sleep(100 * time.Millisecond)
		select {
		case v := <-read:
			t.Errorf("read %q while a later entry was committed and not applied", v.Data)
			read <- v
		default:
		}
		close(resume)
		if v := <-read; string(v.Data) != "2" {
			t.Errorf("read %q; want the committed value", v.Data)
		}
		<-done
	})
}

// A read joins the round that begins after it, never one that is under way.
func TestR3_LateReadersWaitForTheNextRound(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := storetest.NewCluster(t, 3)
		c.Create(storetest.Record(2, storetest.WholeRing, 1, 2, 3))
		g := c.Leader(2)
		c.Known(2) // a voter that has not heard of the term says no, and nobody asks the other one here
		early := &replica.Read{Keys: [][]byte{[]byte("a")}, Deadline: time.Now().Add(time.Minute)}
		late := &replica.Read{Keys: [][]byte{[]byte("a")}, Deadline: time.Now().Add(time.Minute)}
		answered := make(chan string, 2)
		early.Done = func([]replica.Value, uint64, error) { answered <- "early" }
		late.Done = func([]replica.Value, uint64, error) { answered <- "late" }

		var asked []func() // the voters' answers, which the test gives
		rounds := readindex.New(func(_ shardmap.NodeID, qs []*peerv1.TermQuestion, _ time.Duration, done func(transport.Confirmation, error)) {
			asked = append(asked, func() { done(transport.Confirmation{Same: []bool{true}}, nil) })
		}, clock.NewVirtual())
		defer rounds.Close()
		begin := func(r *replica.Read) {
			if err := g.Reads().JoinRound(rounds, r); err != nil {
				t.Fatal(err)
			}
			synctest.Wait()
		}
		begin(early)
		begin(late)
		if len(asked) != 1 {
			t.Fatalf("%d voters were asked at once; the test needs one", len(asked))
		}
		asked[0]()
		synctest.Wait()
		if who := <-answered; who != "early" || len(answered) != 0 {
			t.Fatalf("the round answered %q and %d more; a confirm sent before a read proves nothing for it", who, len(answered))
		}
		if len(asked) != 2 {
			t.Fatalf("%d voters were asked in two rounds", len(asked))
		}
		asked[1]()
		if who := <-answered; who != "late" {
			t.Fatalf("the second round answered %q", who)
		}
	})
}

func TestConfirmRoundsSurviveASlowVoter(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := storetest.NewCluster(t, 3)
		c.Create(storetest.Record(2, storetest.WholeRing, 1, 2, 3))
		g := c.Leader(2)
		storetest.MustPut(t, g, "a", "1")
		c.Agree(2) // a replica created after the election would still say no
		for _, silent := range []int{2, 3} {
			c.Isolate(storetest.NodeID(silent), true)
			for range 20 {
				start := time.Now()
				storetest.MustGet(t, g, "a", "1")
				if took := time.Since(start); took > 10*time.Millisecond {
					t.Fatalf("with node %d silent a read took %v; the other voter was there to ask", silent, took)
				}
			}
			c.Isolate(storetest.NodeID(silent), false)
			time.Sleep(3 * time.Second)
			g = c.Leader(2)
		}
	})
}

func TestCreateIsRepeatable(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := storetest.NewCluster(t, 3)
		rec := storetest.Record(2, storetest.WholeRing, 1, 2, 3)
		c.Create(rec)
		storetest.MustPut(t, c.Leader(2), "a", "1")
		c.Create(rec)
		storetest.MustGet(t, c.Leader(2), "a", "1")
		other := storetest.Record(2, storetest.WholeRing, 3, 2, 1)
		for i := range other.Replicas {
			other.Replicas[i].ID += 50
		}
		store := c.Nodes[storetest.NodeID(1)].Store
		if err := store.Create(context.Background(), []shardmap.Record{other}); err == nil {
			t.Error("another replica of a shard that is here was created")
		}
		overlap := storetest.Record(3, shardmap.Arc{From: 5, To: 6}, 1, 2, 3)
		if err := store.Create(context.Background(), []shardmap.Record{overlap}); err == nil {
			t.Error("a second replica of a covered slot was created (G1)")
		}
	})
}

// Rounds of a shard without a quorum wait for their timeout; they must not take
// the places of other shards' rounds (P8).
func TestP8_AShardWithoutQuorumDelaysNoOtherReads(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := storetest.NewCluster(t, 5)
		sick := storetest.Record(2, shardmap.Arc{From: 0, To: 8000}, 1, 2, 3)
		sound := storetest.Record(3, shardmap.Arc{From: 8000, To: shardmap.Slots}, 1, 4, 5)
		for _, n := range c.Nodes {
			for _, rec := range []shardmap.Record{sick, sound} {
				if _, here := rec.On(n.ID); here {
					if err := n.Store.Create(context.Background(), []shardmap.Record{rec}); err != nil {
						t.Fatal(err)
					}
				}
			}
		}
		ill, well := c.Leader(2), c.Leader(3)
		if storetest.StoreOf(ill) != storetest.StoreOf(well) {
			t.Fatal("the test needs both shards led by node 1")
		}
		c.Isolate(storetest.NodeID(2), true)
		c.Isolate(storetest.NodeID(3), true)
		stop := make(chan struct{})
		var flood sync.WaitGroup
		flood.Go(func() { // reads that no round can release
			for range 300 {
				ill.Get(&replica.Read{Keys: [][]byte{[]byte("a")}, Deadline: time.Now().Add(time.Second), Done: func([]replica.Value, uint64, error) {}})
				time.Sleep(time.Millisecond)
			}
			close(stop)
		})
		for reading := true; reading; {
			start := time.Now()
			if _, err := storetest.Get(well, "b"); err != nil {
				t.Fatal(err)
			}
			if took := time.Since(start); took > 20*time.Millisecond {
				t.Fatalf("a read of a healthy shard took %v", took)
			}
			select {
			case <-stop:
				reading = false
			default:
				time.Sleep(time.Millisecond)
			}
		}
		flood.Wait()
	})
}
