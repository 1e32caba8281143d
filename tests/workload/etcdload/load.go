package etcdload

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"net"
	"sync"
	"sync/atomic"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	"google.golang.org/grpc"
	"google.golang.org/grpc/backoff"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/grpc/metadata"
	"google.golang.org/protobuf/proto"

	"github.com/ringfort/ringfort/internal/clock"
	"github.com/ringfort/ringfort/tests/checker/revisions"
)

// Options configure a Load.
type Options struct {
	Addresses []string // of the etcd ports
	Dial      func(context.Context, string) (net.Conn, error)
	Token     string // selects the namespace, unless it is empty
	Seed      uint64
	// Now is the time since the start of the run.
	Now func() time.Duration
	// LargeDeletions are the times at which some should be under way, in order. A step takes about StepTime.
	LargeDeletions []time.Duration
	StepTime       time.Duration
}

const (
	callTimeout = 2 * time.Second
	retryPause  = 100 * time.Millisecond
)

// Load is the clients of one namespace.
type Load struct {
	o     Options
	conns []*grpc.ClientConn

	ctx               context.Context // ends with Close
	cancel, stopWork  context.CancelFunc
	workers, watchers sync.WaitGroup
	started           uint64 // clients so far
	cursors           []*cursor
	log               *cursor

	unique atomic.Int64 // for values and the IDs of leases
	final  atomic.Int64 // the last revision, once Settle knows it

	mu      sync.Mutex
	last    time.Duration // the latest result of now
	newest  int64         // the highest revision in a response
	history revisions.History
	failed  error // of watches, that no fault explains
}

// connect returns a load without clients.
func connect(o Options) (*Load, error) {
	l := &Load{o: o}
	l.ctx, l.cancel = context.WithCancel(context.Background())
	if o.Token != "" {
		l.ctx = metadata.AppendToOutgoingContext(l.ctx, rpctypes.TokenFieldNameGRPC, o.Token)
	}
	reconnect := grpc.ConnectParams{Backoff: backoff.Config{BaseDelay: retryPause, Multiplier: 1, MaxDelay: retryPause}, MinConnectTimeout: callTimeout}
	for _, address := range o.Addresses {
		conn, err := grpc.NewClient("passthrough:///"+address,
			grpc.WithContextDialer(o.Dial), grpc.WithTransportCredentials(insecure.NewCredentials()), grpc.WithConnectParams(reconnect))
		if err != nil {
			return nil, errors.Join(err, l.Close())
		}
		l.conns = append(l.conns, conn)
	}
	return l, nil
}

// Start begins the work.
func Start(o Options) (*Load, error) {
	l, err := connect(o)
	if err != nil {
		return nil, err
	}
	l.log = l.newCursor(&pb.WatchCreateRequest{Key: []byte{0}, RangeEnd: []byte{0}}, 1) // the workers read it too
	var working context.Context
	working, l.stopWork = context.WithCancel(l.ctx)
	for _, work := range []func(*client){
		(*client).write, (*client).write, (*client).read, (*client).compact, (*client).holdLease, (*client).holdLease,
	} {
		c := l.newClient(working)
		l.workers.Go(func() {
			for c.rest(10*time.Millisecond, 200*time.Millisecond) {
				work(c)
			}
		})
	}
	l.workers.Go(l.newClient(working).deleteInBulk)
	l.startWatchers()
	return l, nil
}

// Stop ends all work but the watches, and abandons the leases.
func (l *Load) Stop() {
	l.stopWork()
	l.workers.Wait()
}

// Settle follows Stop and the end of the faults. It waits until all leases have expired, each node has
// served a write, and all watchers have reached the last of these.
func (l *Load) Settle(ctx context.Context) error {
	c := l.newClient(l.ctx)
	defer l.cancel()
	stop := context.AfterFunc(ctx, l.cancel)
	defer stop()
	if err := c.await("abandoned leases do not expire", c.expired); err != nil {
		return err
	}
	var last *revisions.Op
	for node := range l.conns {
		err := c.await("a node takes no writes", func() error {
			last = c.callOn(node, c.put(lastKey, 0), callTimeout)
			return last.Err
		})
		if err != nil {
			return err
		}
	}
	l.final.Store(last.Revision())
	return c.await("a watch is stuck", l.watched)
}

// await repeats an attempt until it succeeds.
func (c *client) await(problem string, attempt func() error) error {
	var cause error
	for {
		err := attempt()
		if err == nil {
			return nil
		}
		if cause == nil || c.until.Err() == nil {
			cause = err
		}
		if !c.rest(retryPause, 3*retryPause) {
			return fmt.Errorf("%s: %w", problem, cause)
		}
	}
}

// Close ends all clients. Its error includes those of watches that no fault explains.
func (l *Load) Close() error {
	l.cancel()
	l.workers.Wait()
	l.watchers.Wait()
	err := l.failed
	for _, conn := range l.conns {
		err = errors.Join(err, conn.Close())
	}
	return err
}

// History follows Close.
func (l *Load) History() *revisions.History { return &l.history }

// now never returns a time twice, because much happens in one instant of virtual time.
func (l *Load) now() time.Duration {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.last = max(l.last+1, l.o.Now())
	return l.last
}

// record completes a call that has just returned.
func (l *Load) record(op *revisions.Op, response proto.Message, err error) *revisions.Op {
	op.Return = l.now()
	op.Err = err
	if err == nil {
		op.Response = response
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	l.newest = max(l.newest, op.Revision())
	l.history.Ops = append(l.history.Ops, op)
	return op
}

// client is one goroutine.
type client struct {
	*Load
	until context.Context // ends its rests, but not its calls
	rng   *rand.Rand
}

func (l *Load) newClient(until context.Context) *client {
	l.started++
	return &client{Load: l, until: until, rng: rand.New(rand.NewPCG(l.o.Seed, l.started))}
}

func (c *client) between(least, most time.Duration) time.Duration {
	return least + time.Duration(c.rng.Int64N(int64(most-least)+1))
}

// rest reports whether the client is to go on.
func (c *client) rest(least, most time.Duration) bool {
	return clock.Sleep(c.until, c.between(least, most)) == nil && c.until.Err() == nil
}

func (c *client) oneIn(n int) bool { return c.rng.IntN(n) == 0 }

func (c *client) anyNode() int { return c.rng.IntN(len(c.conns)) }

// call sometimes gives up early, so that outcomes are unknown and a hung node holds up few clients for long.
func (c *client) call(request proto.Message) *revisions.Op {
	timeout := callTimeout
	if c.oneIn(2) {
		timeout = c.between(time.Millisecond, callTimeout/4)
	}
	return c.callOn(c.anyNode(), request, timeout)
}

func (c *client) callOn(node int, request proto.Message, timeout time.Duration) *revisions.Op {
	ctx, cancel := context.WithTimeout(c.ctx, timeout)
	defer cancel()
	method, response := methodOf(request)
	op := &revisions.Op{Node: node, Call: c.now(), Request: request}
	return c.record(op, response, c.conns[node].Invoke(ctx, method, request, response))
}

func methodOf(request proto.Message) (method string, response proto.Message) {
	switch request.(type) {
	case *pb.RangeRequest:
		return pb.KV_Range_FullMethodName, new(pb.RangeResponse)
	case *pb.PutRequest:
		return pb.KV_Put_FullMethodName, new(pb.PutResponse)
	case *pb.DeleteRangeRequest:
		return pb.KV_DeleteRange_FullMethodName, new(pb.DeleteRangeResponse)
	case *pb.TxnRequest:
		return pb.KV_Txn_FullMethodName, new(pb.TxnResponse)
	case *pb.CompactionRequest:
		return pb.KV_Compact_FullMethodName, new(pb.CompactionResponse)
	case *pb.LeaseGrantRequest:
		return pb.Lease_LeaseGrant_FullMethodName, new(pb.LeaseGrantResponse)
	case *pb.LeaseRevokeRequest:
		return pb.Lease_LeaseRevoke_FullMethodName, new(pb.LeaseRevokeResponse)
	}
	panic(fmt.Sprintf("etcdload: no method takes a %T", request))
}
