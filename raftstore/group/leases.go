package group

import (
	"context"
	"sync"
	"time"

	"github.com/ringfort/ringfort/internal/kverr"
	"github.com/ringfort/ringfort/raftstore/group/role"
)

// transferReleaseTimeout is how long a leadership transfer waits for leases to be returned, which
// spares the next leader its grace period.
const transferReleaseTimeout = 50 * time.Millisecond

// openLeases opens the table of a leadership that has applied its first entry. An earlier leadership
// of the same term may be about to propose a split, which must precede any new prefix in the log.
func (g *Group) openLeases(t *role.Leadership) bool {
	select {
	case g.releasing <- struct{}{}:
		<-g.releasing
	case <-t.Done():
		return false
	}
	t.CacheLeases.Open(g.applied.Current().LeasePrefixes)
	return true
}

// releaseLeases removes the shard's lease prefixes before slots leave it (CL8), and gives up the
// leader lease (LL4). The caller proposes its entry and then calls resume, which may be called again.
func (g *Group) releaseLeases(ctx context.Context, t *role.Leadership) (resume func(), err error) {
	select {
	case g.releasing <- struct{}{}:
	case <-t.Done():
		return nil, g.role.NotServing()
	}
	unsuspend := t.CacheLeases.Suspend()
	resumeOwn := t.LeaderLease.Suspend()
	resume = sync.OnceFunc(func() {
		unsuspend()
		resumeOwn()
		<-g.releasing
	})
	if err = g.role.PollUntil(ctx, t, t.CacheLeases.Released); err == nil && !g.role.IsCurrent(t) {
		err = g.role.NotServing()
	}
	if err != nil {
		resume()
		return nil, kverr.New(kverr.Unavailable, "shard %d: its cache leases were not released: %w", g.shard, err)
	}
	return resume, nil
}

// offerLeasesBack tries briefly to remove the lease prefixes before a leadership transfer. If that
// fails, the next leader's grace period applies.
func (g *Group) offerLeasesBack(ctx context.Context, t *role.Leadership) (resume func()) {
	resume = t.CacheLeases.Suspend()
	ctx, cancel := context.WithTimeout(ctx, transferReleaseTimeout)
	defer cancel()
	_ = g.role.PollUntil(ctx, t, t.CacheLeases.Released)
	return resume
}
