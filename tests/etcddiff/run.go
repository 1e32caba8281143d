package etcddiff

import (
	"context"
	"iter"
	"math/rand/v2"
	"net/http"
	"sync"
	"time"

	"go.etcd.io/etcd/api/v3/mvccpb"
	"google.golang.org/grpc"
)

// Server is a new etcd or an unused namespace.
type Server struct {
	// Conn must accept responses of any size.
	Conn *grpc.ClientConn
	// HTTP reaches the JSON gateway at URL.
	HTTP *http.Client
	URL  string
}

// callTimeout bounds every wait. It only ends a run that has failed.
const callTimeout = time.Minute

// run is the state of the requests to one server.
type run struct {
	Server
	*rand.Rand
	ctx     context.Context
	yield   func(Exchange) bool
	ended   bool
	readers sync.WaitGroup

	revision, compacted int64
	compactedAt         int64            // the revision at the time of the last compaction
	seen                *mvccpb.KeyValue // a key that a range has returned
	streams             [2]*watchStream
}

// Run yields exchanges with a server until the caller has enough, or one has an Err.
func Run(ctx context.Context, server Server, seed uint64) iter.Seq[Exchange] {
	return func(yield func(Exchange) bool) {
		ctx, cancel := context.WithCancel(ctx)
		r := &run{Server: server, Rand: rand.New(rand.NewPCG(seed, 0)), ctx: ctx, yield: yield, revision: 1, seen: &mvccpb.KeyValue{Key: []byte("a")}}
		defer r.readers.Wait()
		defer cancel()
		for steps := 1; !r.ended; steps++ {
			r.step(steps)
		}
	}
}

func (r *run) report(e Exchange) {
	r.ended = r.ended || !r.yield(e) || e.Err != nil
}

// step takes the expensive actions at fixed times, so that a short run has each of them once.
func (r *run) step(number int) {
	switch {
	case number%2000 == 600:
		r.manyKeys()
	case number%4000 == 900:
		r.largeValues()
	case number%10_000 == 1200:
		r.expire()
	default:
		r.act()
	}
}

func (r *run) act() {
	switch n := r.IntN(100); {
	case n < 24:
		r.call(putCall, r.putRequest())
	case n < 46:
		r.call(rangeCall, r.rangeRequest())
	case n < 52:
		r.call(rangeStreamCall, r.rangeStreamRequest())
	case n < 57:
		r.call(deleteCall, r.deleteRequest())
	case n < 80:
		r.call(txnCall, r.txnRequest())
	case n < 81:
		r.postText()
	case n < 82:
		r.compact()
	case n < 94:
		r.useLease()
	default:
		r.useWatch()
	}
}

func (r *run) oneIn(n int) bool { return r.IntN(n) == 0 }

func pick[T any](r *run, choices ...T) T { return choices[r.IntN(len(choices))] }
