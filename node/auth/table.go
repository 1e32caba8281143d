package auth

import (
	"context"
	"log/slog"
	"time"

	peerv1 "github.com/ringfort/ringfort/api/peer/v1"
	"github.com/ringfort/ringfort/internal/wake"
	"github.com/ringfort/ringfort/node/auth/access"
	"github.com/ringfort/ringfort/node/auth/audit"
	"github.com/ringfort/ringfort/node/limits/userlimit"
	"github.com/ringfort/ringfort/node/membership/identity"
)

// Table is the node's copy of the users and roles.
type Table struct {
	gate    *access.Gate
	users   *userlimit.Registry
	dir     *identity.Dir
	log     *slog.Logger
	changed chan struct{} // capacity 1: there is a newer table to save
}

// LoadTable gives a guard the table that is saved in a data directory, and later every newer one.
func LoadTable(dir *identity.Dir, guard *Guard) *Table {
	t := &Table{gate: guard.o.Gate, users: guard.Users(), dir: dir, log: guard.o.Logger, changed: make(chan struct{}, 1)}
	saved, err := dir.LoadAccess()
	if err != nil {
		t.log.Warn("the saved access table cannot be used; waiting for a current copy", "error", err)
	}
	t.Offer(saved)
	return t
}

// Held returns the table in force, or nil.
func (t *Table) Held() *peerv1.VersionedAccess { return t.gate.Held() }

// Offer takes a newer table.
func (t *Table) Offer(v *peerv1.VersionedAccess) {
	newer, err := t.gate.Offer(v)
	if err != nil {
		t.log.Error("the new access table cannot be used; keeping the previous permissions", "version", v.GetVersion(), "error", err)
		return
	}
	if newer {
		t.users.Configure(v.GetTable(), v.GetVersion())
		wake.Up(t.changed)
	}
}

// Run stores a copy of each newer table: the node goes by it when it starts again.
func (t *Table) Run(ctx context.Context) {
	var retry <-chan time.Time
	for {
		select {
		case <-ctx.Done():
			return
		case <-t.changed:
		case <-retry:
		}
		held := t.gate.Held()
		if err := t.dir.SaveAccess(held); err != nil {
			t.log.Warn("could not save a local copy of the access table", "error", err)
			retry = time.After(identity.SaveRetry)
			continue
		}
		retry = nil
		if held.GetVersion() == 0 {
			continue // nobody has ever given any
		}
		t.log.Info("applied a new access table", "version", held.GetVersion(), "mode", audit.ModeName(held.GetTable().GetMode()),
			"users", len(held.GetTable().GetUsers()))
	}
}
