package advisorylock

import (
	"context"
	"time"

	"google.golang.org/grpc"

	peerv1 "github.com/ringfort/ringfort/api/peer/v1"
	"github.com/ringfort/ringfort/node/data/leadersearch"
	"github.com/ringfort/ringfort/node/data/turns"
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
	opts  Options
	queue turns.Queue[lockName]
}

// lockName is a request for a lock, which is the rival of all others for that lock. It weighs nothing,
// because each request has a client connection that waits for it, and those are limited.
type lockName string

func (n lockName) Line() string          { return string(n) }
func (lockName) IsRivalOf(lockName) bool { return true }
func (lockName) Weight() int             { return 0 }

// New returns Locks, which start no goroutines.
func New(opts Options) *Locks { return &Locks{opts: opts} }

// Acquire returns when the caller has a lock or should go on without it.
func (ls *Locks) Acquire(name string) (release func()) {
	ctx, cancel := context.WithCancel(context.Background())
	defer time.AfterFunc(maxWait, cancel).Stop()
	host := ls.opts.Host([]byte(name))
	if host == ls.opts.Self {
		defer cancel()
		return ls.AcquireLocal(ctx, name, maxHold)
	}
	// The caller goes on after an error too, and cancel also ends the turn.
	_, _ = turns.AwaitRemote(ctx, ls.opts.Leaders, host, func(ctx context.Context) (peerv1.AdvisoryLocks_HoldClient, error) {
		conn, err := ls.opts.Dial(ctx, host)
		if err != nil {
			return nil, err
		}
		return peerv1.NewAdvisoryLocksClient(conn).Hold(ctx, &peerv1.HoldLockRequest{Name: []byte(name)})
	})
	return cancel
}

// AcquireLocal returns when the caller has a lock of this node, or ctx has ended. The lock expires after hold.
func (ls *Locks) AcquireLocal(ctx context.Context, name string, hold time.Duration) (release func()) {
	unlock, err := ls.queue.Await(ctx, lockName(name))
	if err != nil {
		return func() {}
	}
	expiry := time.AfterFunc(hold, unlock)
	return func() { expiry.Stop(); unlock() }
}

// Hold serves another node.
func (ls *Locks) Hold(request *peerv1.HoldLockRequest, call peerv1.AdvisoryLocks_HoldServer) error {
	grant := func() error { return call.Send(new(peerv1.HoldLockResponse)) }
	return ls.queue.Serve(call.Context(), lockName(request.Name), maxHold, grant)
}
