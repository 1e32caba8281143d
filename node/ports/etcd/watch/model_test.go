package watch

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"sync"
	"testing"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"github.com/ringfort/ringfort/internal/mvcc"
	"github.com/ringfort/ringfort/internal/testing/testtier"
)

func randomKey(rng *rand.Rand) string { return string(rune('a' + rng.IntN(12))) }

func randomSpan(rng *rand.Rand) mvcc.Span {
	key := randomKey(rng)
	ends := [][]byte{nil, {0}, {key[0] + 1 + byte(rng.IntN(6))}}
	return mvcc.Span{Key: []byte(key), End: ends[rng.IntN(len(ends))]}
}

func TestTheIndexFindsTheWatchersOfAKey(t *testing.T) {
	rng := rand.New(rand.NewPCG(1, 2))
	var root *node
	var nodes []*node
	for serial := range uint64(2000) {
		if i := rng.IntN(100); i < len(nodes) {
			root = root.remove(nodes[i])
			nodes = slices.Delete(nodes, i, i+1)
		} else {
			nodes = append(nodes, newNode(&watcher{span: randomSpan(rng)}, serial))
			root = root.insert(nodes[len(nodes)-1])
		}
		key := randomKey(rng) + []string{"", "\x00"}[rng.IntN(2)]
		found := root.match(key, nil)
		for _, n := range nodes {
			if slices.Contains(found, n.watcher) != n.watcher.span.Contains([]byte(key)) || len(found) > len(nodes) {
				t.Fatalf("the key %q and the span %q are matched wrongly", key, n.watcher.span)
			}
		}
	}
}

// observer is a client that reads at a random pace. It notes each response.
type observer struct {
	*pipe
	created   []*pb.WatchCreateRequest // by ID
	createdAt []int64                  // the revision before the request
	askedAt   []int64
	got       []*pb.WatchResponse
}

func (o *observer) read(rng *rand.Rand) {
	for {
		res, err := o.within(checkEvery / 2)
		if err != nil {
			return
		}
		o.got = append(o.got, res)
		if rng.IntN(8) == 0 {
			time.Sleep(time.Duration(rng.IntN(30)) * time.Millisecond)
		}
	}
}

func TestEW1_EW2_EW3_RandomHistories(t *testing.T) {
	for seed := range uint64(testtier.Pick(t, 5, 10, 1000)) {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			inWorld(t, 8<<20, func(w *world) { runRandomHistory(w, seed) })
		})
	}
}

func runRandomHistory(w *world, seed uint64) {
	rng := rand.New(rand.NewPCG(seed, 0))
	w.records.walkSteps = 4000 // three events make a page
	var reading sync.WaitGroup
	observers := make([]*observer, 3)
	for i := range observers {
		observers[i] = &observer{pipe: w.open()}
		reading.Go(func() { observers[i].read(rand.New(rand.NewPCG(seed, uint64(1+i)))) })
	}
	for range 200 {
		act(w, observers[rng.IntN(len(observers))], rng)
	}
	for _, o := range observers {
		o.askedAt = append(o.askedAt, w.revision())
		o.askProgress()
	}
	reading.Wait()
	w.mu.Lock()
	w.records.walkSteps = 0
	w.mu.Unlock()
	var log []mvcc.Event
	for page := (mvcc.Response{More: true}); page.More; log = append(log, page.Events...) {
		page = must(mvcc.DecodeResponse(w.run(&mvcc.Events{Span: mvcc.Everything, From: page.Position, PrevKV: true})))
	}
	for _, o := range observers {
		o.check(log)
	}
}

func act(w *world, o *observer, rng *rand.Rand) {
	switch n := rng.IntN(100); {
	case n < 35:
		w.write(putOf(randomKey(rng), rng.IntN(2)*rng.IntN(100<<10)))
	case n < 45:
		var txn mvcc.Txn
		for _, i := range rng.Perm(12)[:1+rng.IntN(8)] {
			txn.Success = append(txn.Success, putOf(string(rune('a'+i)), rng.IntN(40<<10)))
		}
		w.write(&txn)
	case n < 50:
		w.write(&mvcc.Delete{Span: randomSpan(rng)})
	case n < 58:
		span := randomSpan(rng)
		req := &pb.WatchCreateRequest{Key: span.Key, RangeEnd: span.End, PrevKv: rng.IntN(6) == 0, StartRevision: rng.Int64N(2) * rng.Int64N(w.revision()+1)}
		o.created = append(o.created, req)
		o.createdAt = append(o.createdAt, w.revision())
		o.create(req)
	case n < 60 && len(o.created) > 1:
		o.cancel(1 + rng.Int64N(int64(len(o.created)-1)))
	case n < 68 && len(o.created) > 0:
		o.askedAt = append(o.askedAt, w.revision())
		o.askProgress()
	case n < 72:
		w.readTime.Store(rng.Int64N(int64(3 * time.Millisecond)))
		w.changeTime.Store(rng.Int64N(int64(3 * time.Millisecond)))
	case n < 73 && rng.IntN(3) == 0:
		w.interrupt()
	case n < 74:
		w.down.Store(true)
		time.Sleep(time.Duration(rng.IntN(500)) * time.Millisecond)
		w.down.Store(false)
	default:
		time.Sleep(time.Duration(rng.IntN(10_000)) * time.Microsecond)
	}
}

// check compares the responses with the log. The last request for progress proves that nothing is missing.
func (o *observer) check(log []mvcc.Event) {
	due := map[int64][]mvcc.Event{}
	var highest int64
	for _, res := range o.got {
		id, revision := res.WatchId, res.Header.Revision
		switch {
		case res.Created:
			if revision < o.createdAt[id] {
				o.t.Fatalf("%s, after revision %d", describe(res), o.createdAt[id])
			}
			due[id] = dueTo(o.created[id], revision, log)
		case res.Canceled && res.CompactRevision == 0:
			delete(due, id)
		case id == noWatch:
			if revision < max(o.askedAt[0], highest) {
				o.t.Fatalf("progress is %d, after %d and %d", revision, o.askedAt[0], highest)
			}
			o.askedAt = o.askedAt[1:]
			for id := range due {
				o.checkComplete(res, due[id])
			}
		default:
			due[id] = o.checkEvents(res, due[id])
			o.checkComplete(res, due[id])
		}
		highest = max(highest, revision)
	}
	if len(o.askedAt) > 0 && len(o.created) > 0 {
		o.t.Errorf("%d requests for progress have no answer; the stream: %v", len(o.askedAt), o.ctx.Err())
	}
}

func dueTo(req *pb.WatchCreateRequest, createdAt int64, log []mvcc.Event) []mvcc.Event {
	from := req.StartRevision
	if from == 0 {
		from = createdAt + 1
	}
	return slices.DeleteFunc(slices.Clone(log), func(e mvcc.Event) bool {
		return e.KV.ModRevision < from || !(mvcc.Span{Key: req.Key, End: req.RangeEnd}).Contains(e.KV.Key)
	})
}

func (o *observer) checkEvents(res *pb.WatchResponse, due []mvcc.Event) (rest []mvcc.Event) {
	if len(res.Events) == 0 || len(res.Events) > len(due) {
		o.t.Fatalf("%s, with %d events due", describe(res), len(due))
	}
	for i, e := range res.Events {
		want := due[i]
		if !o.created[res.WatchId].PrevKv {
			want.Prev.ModRevision = 0
		}
		same := string(e.Kv.Key) == string(want.KV.Key) && e.Kv.ModRevision == want.KV.ModRevision && len(e.Kv.Value) == len(want.KV.Value)
		if !same || e.PrevKv.GetModRevision() != want.Prev.ModRevision || e.Kv.ModRevision > res.Header.Revision {
			o.t.Fatalf("%s; event %d should be %s@%d<%d", describe(res), i, want.KV.Key, want.KV.ModRevision, want.Prev.ModRevision)
		}
	}
	return due[len(res.Events):]
}

func (o *observer) checkComplete(res *pb.WatchResponse, due []mvcc.Event) {
	if len(due) > 0 && due[0].KV.ModRevision <= res.Header.Revision {
		o.t.Fatalf("%s comes before %s@%d", describe(res), due[0].KV.Key, due[0].KV.ModRevision)
	}
}
