package watch

import (
	"errors"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/proto"

	"github.com/ringfort/ringfort/internal/clientmem"
	"github.com/ringfort/ringfort/internal/collection"
	"github.com/ringfort/ringfort/internal/mvcc"
)

func TestIDsAndRefusalsAreThoseOfEtcd(t *testing.T) {
	inWorld(t, plenty, func(w *world) {
		w.put("a")
		p := w.open()
		for _, c := range []struct {
			req  *pb.WatchCreateRequest
			want string
		}{
			{everything(-1), "-1 at 2: created canceled (etcdserver: mvcc: required revision has been compacted)"},
			{&pb.WatchCreateRequest{WatchId: 1}, "1 at 2: created"},
			{&pb.WatchCreateRequest{}, "0 at 2: created"},
			{&pb.WatchCreateRequest{Key: []byte("a"), RangeEnd: []byte("a")}, "-1 at 2: created canceled (mvcc: watcher range is empty)"},
			{&pb.WatchCreateRequest{}, "2 at 2: created"},
			{&pb.WatchCreateRequest{WatchId: 2}, "-1 at 2: created canceled (mvcc: duplicate watch ID provided on the WatchStream)"},
		} {
			p.create(c.req)
			p.expect(c.want)
		}
		p.cancel(7)
		p.requests <- &pb.WatchRequest{}
		p.cancel(2)
		p.create(&pb.WatchCreateRequest{WatchId: 2})
		p.expect("2 at 2: canceled", "2 at 2: created")
	})
}

func TestFiltersAndPreviousValues(t *testing.T) {
	inWorld(t, plenty, func(w *world) {
		puts, deletions := w.open(), w.open()
		puts.watch(&pb.WatchCreateRequest{Key: []byte("a"), Filters: []pb.WatchCreateRequest_FilterType{pb.WatchCreateRequest_NODELETE}})
		deletions.watch(&pb.WatchCreateRequest{Key: []byte("a"), PrevKv: true, Filters: []pb.WatchCreateRequest_FilterType{pb.WatchCreateRequest_NOPUT}})
		w.put("a")
		puts.expect("0 at 2: PUT a@2")
		w.put("a")
		puts.expect("0 at 3: PUT a@3")
		w.write(&mvcc.Delete{Span: mvcc.Everything})
		deletions.expect("0 at 4: DELETE a@4<3")
		puts.expectSilence()
	})
}

func TestACompactedWatcherKeepsItsIDUntilItIsCanceled(t *testing.T) {
	inWorld(t, plenty, func(w *world) {
		w.put("a")
		w.write(&mvcc.Compact{Revision: w.put("b")})
		p := w.open()
		p.watch(everything(2))
		p.expect("0 at 0: canceled compacted 3")
		p.watch(everything(3))
		p.expect("1 at 3: PUT b@3")
		p.askProgress()
		p.cancel(0)
		p.expect("0 at 3: canceled")
		p.expectSilence()
	})
}

func TestEW2_ProgressCoversAcknowledgedWritesWhoseChangesAreLate(t *testing.T) {
	inWorld(t, plenty, func(w *world) {
		p := w.open()
		p.watch(everything(0))
		w.changeTime.Store(int64(time.Hour))
		w.put("a")
		p.askProgress()
		p.expect("0 at 2: PUT a@2", "-1 at 2:")
	})
}

func TestEW2_ProgressWaitsForAFeedThatACompactionHasOvertaken(t *testing.T) {
	inWorld(t, plenty, func(w *world) {
		p := w.open()
		p.watch(&pb.WatchCreateRequest{Key: []byte("a")})
		w.changeTime.Store(int64(time.Second))
		w.put("a")
		w.write(&mvcc.Compact{Revision: w.put("b")})
		p.askProgress()
		p.expect("0 at 2: PUT a@2", "-1 at 3:")
	})
}

func TestNoProgressBeforeTheStartRevision(t *testing.T) {
	inWorld(t, plenty, func(w *world) {
		p := w.open()
		p.askProgress()
		p.watch(&pb.WatchCreateRequest{Key: []byte("a"), StartRevision: 3, ProgressNotify: true})
		w.put("a")
		p.askProgress()
		time.Sleep(ProgressEvery)
		p.expectSilence()
		w.put("a")
		p.askProgress()
		p.expect("0 at 3: PUT a@3", "-1 at 3:")
	})
}

func TestOnlyIdleWatchersGetPeriodicProgress(t *testing.T) {
	inWorld(t, plenty, func(w *world) {
		p := w.open()
		p.watch(&pb.WatchCreateRequest{Key: []byte("a"), ProgressNotify: true})
		p.watch(&pb.WatchCreateRequest{Key: []byte("b"), ProgressNotify: true})
		p.watch(&pb.WatchCreateRequest{Key: []byte("c")})
		w.put("a")
		p.expect("0 at 2: PUT a@2")
		time.Sleep(ProgressEvery)
		p.expect("1 at 2:")
		p.expectSilence()
	})
}

func TestEW3_AWatchBeginsAfterWritesWhoseChangesAreLate(t *testing.T) {
	inWorld(t, plenty, func(w *world) {
		w.open().watch(&pb.WatchCreateRequest{})
		w.changeTime.Store(int64(time.Second))
		w.put("a")
		w.write(&mvcc.Compact{Revision: w.put("b")})
		p := w.open()
		p.create(everything(0))
		p.expect("0 at 3: created")
		w.put("c")
		p.expect("0 at 4: PUT c@4")
	})
}

func TestEW4_ACompactionDoesNotOvertakeAnAttachedWatcher(t *testing.T) {
	for _, prevKV := range []bool{false, true} {
		inWorld(t, plenty, func(w *world) {
			w.changeTime.Store(int64(100 * time.Millisecond))
			p := w.open()
			p.watch(&pb.WatchCreateRequest{RangeEnd: []byte{0}, PrevKv: prevKV})
			w.put("a")
			w.write(&mvcc.Compact{Revision: w.put("b")})
			p.expect("0 at 2: PUT a@2", "0 at 3: PUT b@3")
		})
	}
}

func TestEW1_MissedChangesCancelOnlyTheWatchersThatNeedThem(t *testing.T) {
	inWorld(t, plenty, func(w *world) {
		p, future := w.open(), w.open()
		p.watch(everything(0))
		future.watch(everything(4))
		w.interrupt()
		w.put("a")
		w.write(&mvcc.Compact{Revision: w.put("b")})
		p.expect("0 at 0: canceled compacted 3")
		w.put("c")
		future.expect("0 at 4: PUT c@4")
	})
}

func TestEW1_AWatcherClosesTheGapBetweenItsReadAndTheFeed(t *testing.T) {
	inWorld(t, plenty, func(w *world) {
		w.put("a")
		w.readTime.Store(int64(time.Second))
		p := w.open()
		p.watch(everything(2))
		synctest.Wait() // it has read the log
		w.put("b")
		p.expect("0 at 2: PUT a@2")
		w.put("c")
		p.expect("0 at 3: PUT b@3", "0 at 4: PUT c@4")
	})
}

func TestAWatcherGetsPreviousValuesThatTheFeedWasNotReading(t *testing.T) {
	inWorld(t, plenty, func(w *world) {
		w.put("a")
		p, other := w.open(), w.open()
		other.watch(&pb.WatchCreateRequest{})
		w.readTime.Store(int64(time.Second))
		w.changeTime.Store(int64(time.Hour))
		p.watch(&pb.WatchCreateRequest{Key: []byte("a"), PrevKv: true, StartRevision: 2})
		time.Sleep(time.Second / 2) // it attaches itself during the next read of the feed
		w.put("a")
		other.askProgress()
		p.expect("0 at 2: PUT a@2", "0 at 3: PUT a@3<2")
	})
}

func TestEW1_ARevisionOfManyPagesIsOneResponse(t *testing.T) {
	inWorld(t, plenty, func(w *world) {
		const keys = 2500 // three steps
		w.fill(keys, 1)
		w.records.walkSteps = 50
		w.readTime.Store(int64(time.Millisecond))
		live, late := w.open(), w.open()
		live.watch(everything(0))
		late.watch(everything(w.write(&mvcc.Delete{Span: mvcc.Everything})))
		for _, p := range []*pipe{live, late} {
			if got := len(p.next().Events); got != keys {
				t.Errorf("the response has %d events", got)
			}
		}
	})
}

func TestOnlyWatchersThatAskGetFragments(t *testing.T) {
	inWorld(t, plenty, func(w *world) {
		whole, parts := w.open(), w.open()
		whole.watch(everything(0))
		parts.watch(&pb.WatchCreateRequest{RangeEnd: []byte{0}, Fragment: true})
		w.fill(5, 900<<10)
		if res := whole.next(); len(res.Events) != 5 || res.Fragment {
			t.Errorf("the whole response has %d events", len(res.Events))
		}
		for i, want := range []int{2, 2, 1} {
			if res := parts.next(); len(res.Events) != want || res.Fragment != (i < 2) || proto.Size(res) >= fragmentBytes {
				t.Errorf("part %d has %d events, and Fragment is %t", i, len(res.Events), res.Fragment)
			}
		}
	})
}

func TestEW5_TheEndOfAHistoryCancelsItsWatchers(t *testing.T) {
	for name, end := range map[string]func(*world){
		"removed and created again": func(w *world) { w.sendLocked(nil) },
		"replaced":                  func(w *world) { w.notifyLocked(collection.Patch{Replace: true}) },
		"silently removed":          func(w *world) { w.state = mvcc.State{} },
		"silently set back":         func(w *world) { w.state = mvcc.NewState() },
		"silently imported":         func(w *world) { w.state.Importing = true },
		"silently repaired":         func(w *world) { w.state.Copied = true },
	} {
		inWorld(t, plenty, func(w *world) {
			w.put("a")
			p := w.open()
			p.watch(everything(0))
			synctest.Wait()
			w.mu.Lock()
			end(w)
			w.mu.Unlock()
			if res, err := p.within(checkEvery + 2*changesWait); err != nil || !res.Canceled || res.CompactRevision <= 3 {
				t.Errorf("%s: the watcher gets %v, %v", name, res, err)
			}
		})
	}
}

func TestAStreamGoesOnInANewHistory(t *testing.T) {
	inWorld(t, plenty, func(w *world) {
		w.put("a")
		p := w.open()
		p.watch(everything(0))
		synctest.Wait()
		w.state = mvcc.NewState()
		p.create(everything(0))
		p.expect("0 at 0: canceled compacted 4 (ringfort: "+errReplaced.Error()+")", "1 at 1: created")
		w.put("b")
		p.expect("1 at 2: PUT b@2")
	})
}

func TestAWatchOfAMissingNamespaceIsRefused(t *testing.T) {
	inWorld(t, plenty, func(w *world) {
		w.state = mvcc.State{}
		p := w.open()
		p.create(everything(0))
		p.expect("-1 at 0: created canceled (ringfort: " + mvcc.ErrNoNamespace.Error() + ")")
	})
}

func TestEW5_ANodeThatIsCutOffEndsItsStreams(t *testing.T) {
	inWorld(t, plenty, func(w *world) {
		p := w.open()
		strict := w.openIn(metadata.NewIncomingContext(w.t.Context(), metadata.Pairs(rpctypes.MetadataRequireLeaderKey, rpctypes.MetadataHasLeader)))
		p.watch(everything(0))
		strict.watch(everything(0))
		w.down.Store(true)
		w.interrupt()
		if _, err := p.within(2 * readTimeout); status.Code(err) != codes.Unavailable || errors.Is(err, rpctypes.ErrGRPCNoLeader) {
			t.Errorf("a stream ends with %v", err)
		}
		if _, err := strict.within(readTimeout); !errors.Is(err, rpctypes.ErrGRPCNoLeader) {
			t.Errorf("a stream that requires a leader ends with %v", err)
		}
	})
}

func TestEW6_ASlowClientFallsBehindAloneAndMissesNothing(t *testing.T) {
	inWorld(t, plenty, func(w *world) {
		const writes = 2 * queueBytes >> 20
		slow, fast := w.open(), w.open()
		slow.watch(everything(0))
		fast.watch(everything(0))
		for range writes {
			w.write(putOf("a", 1<<20))
			fast.next()
			synctest.Wait()
		}
		if used := w.pool.InUse(); used < queueBytes/2 || used > queueBytes+4<<20 {
			t.Errorf("%d bytes are charged", used)
		}
		for i := range int64(writes) {
			if res := slow.next(); len(res.Events) != 1 || res.Events[0].Kv.ModRevision != 2+i {
				t.Fatalf("response %d is %s", i, describe(res))
			}
		}
	})
}

func TestEW6_AClientThatNeverReadsLosesItsStream(t *testing.T) {
	inWorld(t, plenty, func(w *world) {
		p := w.open()
		p.watch(everything(0))
		w.write(putOf("a", 1<<20))
		time.Sleep(clientmem.MaxWait + time.Second)
		if _, err := p.within(time.Second); err != errSlow {
			t.Errorf("the stream ends with %v", err)
		}
	})
}

func TestARevisionThatCanNeverFitMakesTheClientListAgain(t *testing.T) {
	inWorld(t, 16<<20, func(w *world) {
		p := w.open()
		p.watch(everything(0))
		w.fill(16, 256<<10)
		p.expect("0 at 0: canceled compacted 3 (ringfort: " + errRevisionTooLarge.Error() + ")")
	})
}

func TestPermissionsAreCheckedAtCreationAndLater(t *testing.T) {
	inWorld(t, plenty, func(w *world) {
		denied := " canceled (" + rpctypes.ErrGRPCPermissionDenied.Error() + ")"
		p := w.open()
		p.watch(everything(0))
		p.watch(&pb.WatchCreateRequest{Key: []byte("idle")})
		w.denied.Store(true)
		p.create(everything(0))
		p.expect("-1 at 1: created" + denied)
		w.put("a")
		p.expect("0 at 0:" + denied)
		time.Sleep(ProgressEvery)
		p.expect("1 at 0:" + denied)
	})
}

func TestAStandbySendsTheClientElsewhere(t *testing.T) {
	inWorld(t, plenty, func(w *world) {
		w.standby.Store(true)
		p := w.open()
		p.create(everything(0))
		if res, err := p.within(time.Second); status.Code(err) != codes.Unavailable {
			t.Errorf("the stream goes on with %v, %v", res, err)
		}
	})
}

func TestStopEndsAStreamThatWaitsForItsClient(t *testing.T) {
	inWorld(t, plenty, func(w *world) {
		p := w.open()
		p.watch(everything(0))
		w.put("a")
		synctest.Wait()
		w.server.Stop()
		w.server.Wait()
		if _, err := p.within(time.Second); err != errStopping {
			t.Errorf("the stream ends with %v", err)
		}
	})
}

func TestAFeedNeedsNoReadsForChangesAndFewWhileIdle(t *testing.T) {
	inWorld(t, plenty, func(w *world) {
		p := w.open()
		p.watch(everything(0))
		w.reads.Store(0)
		for range 10 {
			w.put("a")
			p.next()
		}
		time.Sleep(2*checkEvery + time.Second)
		if got := w.reads.Load(); got != 2 {
			t.Errorf("the feed has made %d reads", got)
		}
	})
}

func TestEventsYieldsThePastAndTheFutureOfASpan(t *testing.T) {
	inWorld(t, plenty, func(w *world) {
		w.put("a")
		w.put("b")
		var got []int64
		for e, err := range w.server.Events(w.t.Context(), w.namespace, mvcc.Span{Key: []byte("a")}, 1) {
			got = append(got, must(e, err).KV.ModRevision)
			if len(got) == 3 {
				break
			}
			w.put("a")
		}
		if !slices.Equal(got, []int64{2, 4, 5}) {
			t.Errorf("the revisions are %v", got)
		}
		w.write(&mvcc.Compact{Revision: 5})
		for _, err := range w.server.Events(w.t.Context(), w.namespace, mvcc.Everything, 4) {
			if !errors.Is(err, mvcc.ErrCompacted) {
				t.Fatalf("compacted events are read with %v", err)
			}
		}
	})
}
