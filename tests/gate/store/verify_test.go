package store

import (
	"context"
	"errors"
	"fmt"
	"runtime"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/cockroachdb/pebble/v2"

	"github.com/ringfort/ringfort/internal/bulk"
	"github.com/ringfort/ringfort/internal/kverr"
	_ "github.com/ringfort/ringfort/internal/testing/racebubble"
	"github.com/ringfort/ringfort/raftstore/group/grouptest"
	"github.com/ringfort/ringfort/raftstore/state"
	"github.com/ringfort/ringfort/raftstore/storage/statedb"
	"github.com/ringfort/ringfort/raftstore/storetest"
	"github.com/ringfort/ringfort/raftstore/views/verify"
	"github.com/ringfort/ringfort/shardmap"
)

// snapshots is how many are open in a node's state database.
func snapshots(n *storetest.Node) int { return n.Store.Engine().State().Metrics().Snapshots.Count }

// Replicas are hashed at one index while writes go on, also one that applies that
// index in the middle of a long backlog.
func TestVerifyTakesOneIndexOnAllReplicas(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := storetest.NewCluster(t, 3)
		c.Create(storetest.Record(2, storetest.WholeRing, 1, 2, 3))
		g := c.Leader(2)
		late := storetest.NodeID(3)
		c.Isolate(late, true)
		id := state.VerifyID{7}
		var waits []*verify.Verification
		for _, n := range c.Nodes {
			waits = append(waits, storetest.ExpectVerify(t, n, 2, id))
		}
		for i := range 20 {
			storetest.MustPut(t, g, fmt.Sprint("before", i), "v")
		}
		stop := make(chan struct{})
		var load sync.WaitGroup
		for w := range 8 {
			load.Go(func() {
				for i := 0; ; i++ {
					select {
					case <-stop:
						return
					default:
						storetest.MustPut(t, g, fmt.Sprint("k", w, i%10), fmt.Sprint(i))
						time.Sleep(time.Millisecond)
					}
				}
			})
		}
		quiet := sync.OnceFunc(func() { close(stop); load.Wait() })
		defer quiet()
		time.Sleep(50 * time.Millisecond)
		storetest.MarkVerify(t, g, id)
		time.Sleep(50 * time.Millisecond)
		c.Isolate(late, false)
		var first verify.Result
		for _, w := range waits {
			index := storetest.Received(t, w.Taken())
			got := storetest.Received(t, w.Done())
			if got.Err != nil || got.Index != index || got.Keys < 20 {
				t.Fatalf("%+v at %d", got, index)
			}
			if first.Index == 0 {
				first = got
			}
			if got.Index != first.Index || got.Digest != first.Digest {
				t.Errorf("replica %d: %+v; replica %d: %+v", got.Replica, got, first.Replica, first)
			}
		}
		quiet()
		if applied := g.Status().Applied; applied <= first.Index {
			t.Errorf("nothing was written meanwhile: applied %d, hashed at %d", applied, first.Index)
		}
		for _, n := range c.Nodes {
			if left := snapshots(n); left != 0 {
				t.Errorf("%d snapshots left open", left)
			}
		}
	})
}

// What one replica has and the others have not is found.
func TestVerifyFindsADifference(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := storetest.NewCluster(t, 3)
		c.Create(storetest.Record(2, storetest.WholeRing, 1, 2, 3))
		g := c.Leader(2)
		storetest.MustPut(t, g, "a", "1")
		planted := state.DataKey(nil, 77, []byte("planted"))
		if err := c.Nodes[storetest.NodeID(2)].Store.Engine().State().Set(planted, []byte("x"), pebble.NoSync); err != nil {
			t.Fatal(err)
		}
		id := state.VerifyID{1}
		digests := map[state.Digest][]shardmap.NodeID{}
		var waits []*verify.Verification
		var nodes []shardmap.NodeID
		for nid, n := range c.Nodes {
			waits, nodes = append(waits, storetest.ExpectVerify(t, n, 2, id)), append(nodes, nid)
		}
		storetest.MarkVerify(t, g, id)
		for i, w := range waits {
			got := storetest.Received(t, w.Done())
			if got.Err != nil {
				t.Fatal(got.Err)
			}
			digests[got.Digest] = append(digests[got.Digest], nodes[i])
		}
		if len(digests) != 2 {
			t.Fatalf("digests %v", digests)
		}
		for _, who := range digests {
			if len(who) == 1 && who[0] != storetest.NodeID(2) {
				t.Errorf("node %s is the odd one", who[0].Short())
			}
		}
	})
}

// An entry for which nobody waits costs nothing: not when it is applied, and not
// when it is replayed after a restart.
func TestVerifyHashesOnlyForThoseWhoWait(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := storetest.NewCluster(t, 1)
		c.Create(storetest.Record(2, storetest.WholeRing, 1))
		id := state.VerifyID{1}
		storetest.MarkVerify(t, c.Leader(2), id)
		n := c.Nodes[storetest.NodeID(1)]
		n.Crash()
		n.Start()
		w := storetest.ExpectVerify(t, n, 2, state.VerifyID{2})
		storetest.MustPut(t, c.Leader(2), "a", "1")
		select {
		case <-w.Taken():
			t.Fatal("another entry was taken for the one waited for")
		default:
		}
		// The same id again: its entry has been, and the next one counts.
		again := storetest.ExpectVerify(t, n, 2, id)
		storetest.MarkVerify(t, c.Leader(2), id)
		first := storetest.Received(t, again.Done())
		storetest.MarkVerify(t, c.Leader(2), id)
		if first.Err != nil || first.Index == 0 {
			t.Fatalf("%+v", first)
		}
		if left := snapshots(n); left != 0 {
			t.Errorf("%d snapshots left open", left)
		}
	})
}

func TestVerifyIsBounded(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := storetest.NewCluster(t, 1)
		c.Create(storetest.Record(2, storetest.WholeRing, 1))
		c.Leader(2)
		n := c.Nodes[storetest.NodeID(1)]
		if _, err := n.Store.Verifier().Expect(9, state.VerifyID{}); kverr.KindOf(err) != kverr.Invalid {
			t.Errorf("a shard that is not here: %v", err)
		}
		var waits []*verify.Verification
		for i := range verify.MaxVerifications {
			waits = append(waits, storetest.ExpectVerify(t, n, 2, state.VerifyID{byte(i)}))
		}
		if _, err := n.Store.Verifier().Expect(2, state.VerifyID{99}); kverr.KindOf(err) != kverr.Overloaded {
			t.Errorf("one too many: %v", err)
		}
		waits[0].Close()
		if _, err := n.Store.Verifier().Expect(2, state.VerifyID{1}); kverr.KindOf(err) != kverr.Conflict {
			t.Errorf("the same id twice: %v", err)
		}
		storetest.ExpectVerify(t, n, 2, state.VerifyID{99})

		// The end of the store ends all waits, and refuses new ones.
		store := n.Store
		n.Stop()
		if got := storetest.Received(t, waits[1].Done()); kverr.KindOf(got.Err) != kverr.Closed {
			t.Errorf("after the stop: %+v", got)
		}
		if _, err := store.Verifier().Expect(2, state.VerifyID{100}); err == nil {
			t.Error("a stopped store takes verifications")
		}
	})
}

// Whoever gives up frees the snapshot, whether the hash has begun or not.
func TestVerifyEndsWithItsCaller(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := storetest.NewCluster(t, 1)
		c.Create(storetest.Record(2, storetest.WholeRing, 1))
		g := c.Leader(2)
		storetest.MustPut(t, g, "a", "1")
		w := storetest.ExpectVerify(t, c.Nodes[storetest.NodeID(1)], 2, state.VerifyID{1})
		w.Close()
		storetest.MarkVerify(t, g, state.VerifyID{1})
		synctest.Wait()
		select {
		case <-w.Taken():
			t.Error("taken for nobody")
		default:
		}
		w = storetest.ExpectVerify(t, c.Nodes[storetest.NodeID(1)], 2, state.VerifyID{2})
		w.Cancel() // as Close does, while the entry is on its way
		storetest.MarkVerify(t, g, state.VerifyID{2})
		if got := storetest.Received(t, w.Done()); kverr.KindOf(got.Err) != kverr.Closed || got.Digest != (state.Digest{}) {
			t.Errorf("hashed for nobody: %+v", got)
		}
		if left := snapshots(c.Nodes[storetest.NodeID(1)]); left != 0 {
			t.Errorf("%d snapshots left open", left)
		}
	})
}

// An excise removes keys from older snapshots too. A hash of what it left would
// be taken for a difference between replicas.
func TestVerifyNoticesThatItsStateWasReplaced(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := storetest.NewCluster(t, 1)
		c.Create(storetest.Record(2, storetest.WholeRing, 1))
		g := c.Leader(2)
		storetest.MustPut(t, g, "a", "1")
		s := storetest.StoreOf(g)
		for _, excise := range []bool{false, true} {
			hash := s.Verifier().TakeNow(g.Applied())
			if excise {
				from, to := state.Span(storetest.WholeRing)
				if err := s.Engine().State().Excise(context.Background(), from, to); err != nil {
					t.Fatal(err)
				}
			}
			got := hash()
			if excise != (kverr.KindOf(got.Err) == kverr.Unavailable) || excise != (got.Digest == state.Digest{}) {
				t.Errorf("excised %t: %+v", excise, got)
			}
		}
	})
}

func TestVerifyKeepsToItsRateUnlessAnotherWaits(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := storetest.NewCluster(t, 1)
		c.Create(storetest.Record(2, storetest.WholeRing, 1))
		g := c.Leader(2)
		for i := range 8 {
			storetest.MustPut(t, g, fmt.Sprint(i), string(make([]byte, verify.PaceBytes)))
		}
		slow := storetest.ExpectVerify(t, c.Nodes[storetest.NodeID(1)], 2, state.VerifyID{1})
		slow.Limit(verify.PaceBytes / 4) // 32 s of virtual time in all
		storetest.MarkVerify(t, g, state.VerifyID{1})
		time.Sleep(10 * time.Second)
		if len(slow.Done()) > 0 {
			t.Fatal("the replica was read faster than the limit")
		}
		urgent := storetest.ExpectVerify(t, c.Nodes[storetest.NodeID(1)], 2, state.VerifyID{2})
		storetest.MarkVerify(t, g, state.VerifyID{2})
		if err := errors.Join(storetest.Received(t, urgent.Done()).Err, storetest.Received(t, slow.Done()).Err); err != nil {
			t.Fatal(err)
		}
	})
}

func TestVerifyHashesTheFirstEntryWithItsID(t *testing.T) {
	grouptest.Run(t, func(t *testing.T, r *grouptest.Replica) {
		v := verify.NewVerifier(r.Engine(), func(shardmap.ShardID) bool { return true })
		defer v.Close()
		first, err := v.Expect(r.Shard(), state.VerifyID{1})
		grouptest.Must(t, err)
		second, err := v.Expect(r.Shard(), state.VerifyID{2})
		grouptest.Must(t, err)

		v.Take(r.Applied(), r.Status().Applied, []state.VerifyID{{1}})
		index, before := <-first.Taken(), <-first.Done()
		r.Put("a", "1")
		v.Take(r.Applied(), r.Status().Applied, []state.VerifyID{{1}, {2}})
		after := <-second.Done()
		grouptest.Must(t, errors.Join(before.Err, after.Err))
		if len(first.Taken()) > 0 {
			t.Error("a repeated ID was taken again")
		}
		if before.Index != index || after.Index != index+1 || before.Digest == after.Digest {
			t.Errorf("got %+v before a write and %+v after it", before, after)
		}
	})
}

func TestVerifyYieldsToClients(t *testing.T) {
	defer runtime.GOMAXPROCS(runtime.GOMAXPROCS(2)) // a large machine has a processor to spare
	grouptest.Run(t, func(t *testing.T, r *grouptest.Replica) {
		v := verify.NewVerifier(r.Engine(), func(shardmap.ShardID) bool { return true })
		defer v.Close()
		for i := range 8 {
			r.Put(fmt.Sprint(i), string(make([]byte, verify.PaceBytes)))
		}
		var took [2]time.Duration
		for i, load := range []float64{0, 1} {
			r.Engine().Budget().Report(bulk.Verify, load)
			began := time.Now()
			from, to := state.Span(shardmap.Arc{To: shardmap.Slots})
			grouptest.Must(t, v.Paced(statedb.Read(r.Engine().State())).Scan(from, to, func(_, _ []byte) error {
				time.Sleep(time.Millisecond) // hashing takes no virtual time
				return nil
			}))
			took[i] = time.Since(began)
		}
		if took[1] < 2*took[0] {
			t.Errorf("hashing took %s on an idle node and %s on a busy one", took[0], took[1])
		}
	})
}

func TestAManualVerificationOvertakesQueuedOnes(t *testing.T) {
	grouptest.Run(t, func(t *testing.T, r *grouptest.Replica) {
		v := verify.NewVerifier(r.Engine(), func(shardmap.ShardID) bool { return true })
		defer v.Close()
		r.Put("a", string(make([]byte, verify.PaceBytes)))
		var waits []*verify.Verification
		for i, rate := range []uint64{verify.PaceBytes, verify.PaceBytes, 0} {
			w, err := v.Expect(r.Shard(), state.VerifyID{byte(i)})
			grouptest.Must(t, err)
			w.Limit(rate)
			v.Take(r.Applied(), r.Status().Applied, []state.VerifyID{{byte(i)}})
			synctest.Wait()
			waits = append(waits, w)
		}
		if grouptest.Must(t, (<-waits[2].Done()).Err); len(waits[1].Done()) > 0 {
			t.Error("a background range that had not begun was hashed first")
		}
	})
}
