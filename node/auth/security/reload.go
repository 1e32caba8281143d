package security

import (
	"context"
	"fmt"
	"time"

	"github.com/ringfort/ringfort/internal/certs"
	"github.com/ringfort/ringfort/internal/wake"
)

const (
	reloadInterval  = 10 * time.Second
	recheckInterval = time.Minute
)

// Run follows the files until ctx ends, and tells of each set that it takes over. A nil Guard
// has none.
func (g *Guard) Run(ctx context.Context, changed func(*certs.Set)) {
	if g == nil {
		return
	}
	tick := time.NewTicker(reloadInterval)
	defer tick.Stop()
	checked := time.Now()
	for {
		requested := false
		select {
		case <-ctx.Done():
			return
		case <-tick.C:
		case <-g.requests:
			requested = true
		}
		renewed := g.reload()
		if requested {
			g.options.Logger.Info("checked the certificate files", "replaced", renewed)
		}
		if renewed {
			changed(g.Set())
		}
		if renewed || time.Since(checked) >= recheckInterval {
			checked = time.Now()
			g.recheck()
		}
	}
}

// RequestReload makes Run check the files now instead of at the next interval.
func (g *Guard) RequestReload() {
	if g != nil {
		wake.Up(g.requests)
	}
}

// reload takes over what the files have, if it is new and better than nothing.
func (g *Guard) reload() (changed bool) {
	old := g.set.Load()
	set, err := g.options.Load()
	if err == nil && set.Equal(old) {
		g.rejected.Store(nil)
		return false
	}
	if err == nil {
		err = g.acceptable(old, set)
	}
	if err != nil {
		g.failures.Add(1)
		g.rejected.Store(&err)
		g.options.Logger.Warn("the changed certificate files cannot be used; keeping the previous certificates", "error", err)
		return false
	}
	g.set.Store(set)
	g.rejected.Store(nil)
	g.options.Logger.Info("the certificates were replaced", "holder", set.Holder, "expires", set.Ends().NotAfter)
	return true
}

// ReloadFailures counts how often changed files could not be used.
func (g *Guard) ReloadFailures() uint64 { return g.failures.Load() }

// ReloadError returns why the files on disk are not in use, or nil if they are.
func (g *Guard) ReloadError() error {
	if err := g.rejected.Load(); err != nil {
		return *err
	}
	return nil
}

// Problem returns why no peer accepts the certificate in use, or "" if it is usable or g is nil.
func (g *Guard) Problem(now time.Time) string {
	if g == nil {
		return ""
	}
	if err := g.Set().Usable(now, g.options.Identities); err != nil {
		return err.Error()
	}
	return ""
}

// acceptable says why a new set is no improvement.
func (g *Guard) acceptable(old, set *certs.Set) error {
	if old.Holder != (certs.Identity{}) && set.Holder != old.Holder {
		return fmt.Errorf("the new certificate belongs to %s, but this is %s: restart the node if the change is intended", set.Holder, old.Holder)
	}
	if len(old.GossipKeys) > 0 && len(set.GossipKeys) == 0 {
		return fmt.Errorf("%s is missing: copy it into the certificate directory", certs.GossipFile)
	}
	if err := g.options.Refused(set); err != nil && g.options.Refused(old) == nil {
		return err
	}
	return nil
}

// recheck closes the connections whose other sides would be refused now.
func (g *Guard) recheck() {
	set := g.set.Load()
	g.mu.Lock()
	var refused []*secured
	for c := range g.open {
		if err := c.check(set); err != nil {
			refused = append(refused, c)
		}
	}
	g.mu.Unlock()
	for _, c := range refused {
		g.options.Logger.Info("closing a connection whose certificate is no longer accepted",
			"from", c.RemoteAddr(), "reason", c.check(set))
		_ = c.NetConn().Close() // its owner sees it and closes the rest
	}
}
