package advisorylock

import (
	"context"
	"sync"
	"time"

	"google.golang.org/grpc"

	peerv1 "github.com/ringfort/ringfort/api/peer/v1"
	"github.com/ringfort/ringfort/node/leadersearch"
	"github.com/ringfort/ringfort/shardmap"
)

const (
	// maxHold is how long a slow or paused holder keeps the others waiting.
	maxHold = time.Second
	// maxWait is how long a caller waits before it goes on without the lock.
	maxWait = 2 * maxHold
)

// Options configure Locks. All are required.
type Options struct {
	Self shardmap.NodeID
	// Host returns the node that keeps a lock, or "" if that is not known.
	Host    func(name []byte) shardmap.NodeID
	Leaders *leadersearch.Tracker
	Dial    func(context.Context, shardmap.NodeID) (*grpc.ClientConn, error)
}

// Locks takes locks for this node, and keeps those that it hosts. It is safe for concurrent use.
type Locks struct {
	peerv1.UnimplementedAdvisoryLocksServer
	opts Options

	mu     sync.Mutex
	byName map[string]*lock
}

// lock exists while it has callers.
type lock struct {
	held    chan struct{} // capacity 1
	callers int
}

// New returns Locks, which start no goroutines.
func New(opts Options) *Locks { return &Locks{opts: opts, byName: make(map[string]*lock)} }

// Acquire returns when the caller has a lock or should go on without it.
func (ls *Locks) Acquire(name string) (release func()) {
	ctx, cancel := context.WithCancel(context.Background())
	defer time.AfterFunc(maxWait, cancel).Stop()
	host := ls.opts.Host([]byte(name))
	if host == ls.opts.Self {
		defer cancel()
		return ls.AcquireLocal(ctx, name, maxHold)
	}
	defer ls.opts.Leaders.Watch(leadersearch.Target{Node: host}, cancel)()
	if conn, err := ls.opts.Dial(ctx, host); err == nil {
		if call, err := peerv1.NewAdvisoryLocksClient(conn).Hold(ctx, &peerv1.HoldLockRequest{Name: []byte(name)}); err == nil {
			_, _ = call.Recv() // the caller goes on in any case
		}
	}
	return cancel
}

// AcquireLocal returns when the caller has a lock of this node, or ctx has ended. The lock expires after hold.
func (ls *Locks) AcquireLocal(ctx context.Context, name string, hold time.Duration) (release func()) {
	unlock := sync.OnceFunc(ls.lock(ctx, name))
	expiry := time.AfterFunc(hold, unlock)
	return func() { expiry.Stop(); unlock() }
}

// Hold serves another node.
func (ls *Locks) Hold(request *peerv1.HoldLockRequest, call grpc.ServerStreamingServer[peerv1.HoldLockResponse]) error {
	defer ls.lock(call.Context(), string(request.Name))()
	ctx, cancel := context.WithTimeout(call.Context(), maxHold)
	defer cancel()
	if err := call.Send(&peerv1.HoldLockResponse{}); err != nil {
		return err
	}
	<-ctx.Done()
	return nil
}

// lock waits for a lock of this node, or until ctx ends.
func (ls *Locks) lock(ctx context.Context, name string) (unlock func()) {
	l := ls.addCallers(name, 1)
	select {
	case l.held <- struct{}{}:
		return func() { <-l.held; ls.addCallers(name, -1) }
	case <-ctx.Done():
		return func() { ls.addCallers(name, -1) }
	}
}

func (ls *Locks) addCallers(name string, n int) *lock {
	ls.mu.Lock()
	defer ls.mu.Unlock()
	l := ls.byName[name]
	if l == nil {
		l = &lock{held: make(chan struct{}, 1)}
		ls.byName[name] = l
	}
	if l.callers += n; l.callers == 0 {
		delete(ls.byName, name)
	}
	return l
}
