package backfill

import (
	"errors"
	"io"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	peerv1 "github.com/ringfort/ringfort/api/peer/v1"
	"github.com/ringfort/ringfort/raftstore/history"
	"github.com/ringfort/ringfort/raftstore/history/changes"
	"github.com/ringfort/ringfort/raftstore/state"
)

func TestReplicasFillEachOthersGapsAcrossSplitsAndMerges(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		a, b, c := threeNodes(t)
		a.record(ring, 0, 20)
		a.record(ring, 70, present)
		b.record(left, 20, 70)
		b.record(right, 20, 70)
		place(2, ring, a, b, c)
		time.Sleep(2 * checkEvery)
		for _, n := range []*testNode{a, b, c} {
			n.wantHistory(ring, 0)
		}
	})
}

func TestALostFileIsFetchedAgain(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		a, b, _ := threeNodes(t)
		a.record(ring, 0, present)
		place(2, ring, a, b)
		for range 2 {
			if began := time.Now(); !b.await(0) || time.Since(began) > 0 {
				t.Fatal("the history did not arrive at once")
			}
			b.wantHistory(ring, 0)
			synctest.Wait()
			b.must(b.fs.RemoveAll("history"))
			if _, err := b.read(ring, 0); err == nil {
				t.Fatal("the loss was not noticed")
			}
		}
	})
}

func TestAHugeVersionTravelsInPiecesAtTheSnapshotRate(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		a, b, _ := threeNodes(t)
		huge := slices.Repeat([]state.Change{changeAt(present)}, 1<<10) // 10 MiB, where a message may have 4
		a.files.Append(history.Span{Slots: ring, UpTo: present}, []changes.Entry{changes.NewEntry(huge, nil)})
		a.opts.Limiter.SetRate(256 << 10)
		place(2, ring, a, b)
		began := time.Now()
		req := &peerv1.AwaitHistoryRequest{ClusterId: "test", Shard: 2, Source: uint64(a.replicaOf(2))}
		for before := uint64(0); b.Fetching(2); {
			progress, err := b.client.AwaitHistory(t.Context(), req)
			if err != nil || progress.GetMissingUpTo() > 0 && progress.GetFetchedBytes() <= before {
				t.Fatalf("the progress after %d bytes is %v (%v)", before, progress, err)
			}
			before = progress.GetFetchedBytes()
		}
		if took := time.Since(began).Round(time.Second); took != 40*time.Second {
			t.Errorf("the transfer took %s", took)
		}
		if got, err := b.read(ring, 0); err != nil || !slices.EqualFunc(got, huge, sameChange) {
			t.Errorf("%d changes arrived (%v)", len(got), err)
		}
	})
}

func TestAGapThatNobodyHasIsAskedForOnce(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		a, b, c := threeNodes(t)
		a.record(ring, 50, present)
		b.record(ring, 50, present)
		place(2, ring, a, b)
		if began := time.Now(); a.await(49) || time.Since(began) > 0 {
			t.Error("a reader was told to retry, or had to wait")
		}
		time.Sleep(rememberFor - time.Minute)
		if got := b.requests.Load(); got != 1 || a.Stats() != (Stats{}) {
			t.Errorf("there were %d requests, and the figures are %+v", got, a.Stats())
		}
		c.record(ring, 0, present)
		place(2, ring, a, b, c)
		time.Sleep(2 * checkEvery)
		a.wantHistory(ring, 0)
	})
}

func TestAHungPeerBlocksNoShard(t *testing.T) {
	for messages, timeout := range []time.Duration{answerTimeout, pieceTimeout} {
		synctest.Test(t, func(t *testing.T) {
			a, b, c := threeNodes(t)
			a.record(ring, 0, present)
			b.record(ring, 0, present)
			a.hangsAfter.Store(int64(messages))
			place(2, left, a, b, c)
			place(3, right, a, b, c)
			for shard := range c.replicas {
				c.Fetching(shard)
			}
			synctest.Wait()
			if got := c.Stats().Fetching; got != 1 {
				t.Errorf("%d shards wait for the hung peer", got)
			}
			time.Sleep(timeout + time.Second)
			c.wantHistory(ring, 0)
		})
	}
}

func TestReadersStopWaitingForAFailingPeer(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		a, b, _ := threeNodes(t)
		a.record(ring, 0, present)
		place(2, ring, a, b)
		a.stopReplica(2)
		began := time.Now()
		if b.await(0) || time.Since(began) < failureTimeout || time.Since(began) > failureTimeout+maxPause {
			t.Errorf("a reader waited for %s, or was told to retry", time.Since(began))
		}
		place(2, ring, a, b)
		time.Sleep(maxPause + time.Second)
		b.wantHistory(ring, 0)
	})
}

func TestWhatWasDeletedForRoomIsNotFetchedAgain(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		a, b, _ := threeNodes(t)
		a.record(ring, 0, present)
		place(2, ring, a, b)
		for _, room := range slices.Repeat([]int64{1 << 30, 1 << 10}, 5) {
			b.room.Store(room)
			time.Sleep(time.Minute)
		}
		if got := a.requests.Load(); got != 1 {
			t.Errorf("the file was fetched %d times", got)
		}
	})
}

func TestHF4_OnlyContiguousHistoryIsSent(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		a, b, _ := threeNodes(t)
		a.record(ring, 0, 60)
		a.record(ring, 70, present)
		b.record(ring, 50, present)
		b.hangsAfter.Store(0) // a cannot close its gap
		place(2, ring, a, b)
		time.Sleep(time.Minute)
		b.wantHistory(ring, 50)
	})
}

// The replica on b was given up, kept running, and has other changes for the discarded versions.
func TestHF4_AFormerMemberNeitherSendsNorReceives(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		a, b, c := threeNodes(t)
		a.record(ring, 70, present)
		b.record(ring, 0, 80)
		place(2, ring, a, b)
		place(2, ring, a, c)
		time.Sleep(time.Minute)
		a.wantHistory(ring, 70)
		b.wantHistory(ring, present)
		c.wantHistory(ring, 70)
	})
}

func TestWrongRequestsAreRefused(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		a, b, _ := threeNodes(t)
		a.record(ring, 0, present+1)
		place(2, left, a, b)
		for name, spoil := range map[string]func(*peerv1.FetchHistoryRequest){
			"":               func(*peerv1.FetchHistoryRequest) {},
			"other cluster":  func(r *peerv1.FetchHistoryRequest) { r.ClusterId = "other" },
			"other replica":  func(r *peerv1.FetchHistoryRequest) { r.Source++ },
			"other slots":    func(r *peerv1.FetchHistoryRequest) { r.Gap.ToSlot++ },
			"no such slot":   func(r *peerv1.FetchHistoryRequest) { r.Gap.ToSlot += 1 << 16 },
			"future version": func(r *peerv1.FetchHistoryRequest) { r.Gap.UpTo++ },
			"no gap":         func(r *peerv1.FetchHistoryRequest) { r.Gap = nil },
		} {
			req := &peerv1.FetchHistoryRequest{
				ClusterId: "test", Shard: 2, Source: uint64(a.replicaOf(2)), Receiver: uint64(b.replicaOf(2)),
				Gap: spanToProto(history.Span{Slots: left, UpTo: present}),
			}
			spoil(req)
			stream, err := a.client.FetchHistory(t.Context(), req)
			a.must(err)
			if _, err := stream.Recv(); errors.Is(err, io.EOF) || (err == nil) != (name == "") {
				t.Errorf("%q: %v", name, err)
			}
		}
	})
}

func TestHF5_ATransferEndsWithEitherReplica(t *testing.T) {
	for side := range 2 {
		synctest.Test(t, func(t *testing.T) {
			a, b, _ := threeNodes(t)
			a.record(ring, 0, present)
			a.opts.Limiter.SetRate(100 << 10)
			place(2, ring, a, b)
			time.Sleep(checkEvery + 4*time.Second)
			stopped := []*testNode{a, b}[side]
			stopped.stopReplica(2)
			stopped.must(stopped.Abandon(t.Context()))
			time.Sleep(time.Minute)
			if names, err := b.fs.List("history"); err != nil || len(names) > 0 || b.Stats().FetchedBytes == 0 {
				t.Errorf("the replica on %s stopped, and the files are %v (%v)", stopped.id, names, err)
			}
		})
	}
}
