package auth

import (
	"errors"
	"io"
	"strings"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	adminv1 "github.com/ringfort/ringfort/api/admin/v1"
	peerv1 "github.com/ringfort/ringfort/api/peer/v1"
	"github.com/ringfort/ringfort/internal/clock"
	"github.com/ringfort/ringfort/internal/kverr"
	_ "github.com/ringfort/ringfort/internal/testing/racebubble"
	"github.com/ringfort/ringfort/node/auth/access"
	"github.com/ringfort/ringfort/node/config"
	"github.com/ringfort/ringfort/node/data/kvserver"
	"github.com/ringfort/ringfort/node/membership/identity"
	"github.com/ringfort/ringfort/node/nodetest/fixture"
)

// newGuard returns a guard with the table that is saved in dir.
func newGuard(dir *identity.Dir, log *AuditLog) (*Guard, *Table) {
	gate := access.New(access.Options{Identifies: true, Now: time.Now, Logger: fixture.Logger})
	g := NewGuard(Options{Config: &config.Config{Certs: "certs"}, Gate: gate, Audit: log, Clock: clock.NewVirtual(), Logger: fixture.Logger})
	return g, LoadTable(dir, g)
}

// annReads lets the user ann read the keys under a/.
func annReads() *peerv1.VersionedAccess {
	return &peerv1.VersionedAccess{Version: 3, Table: &adminv1.AccessTable{
		Mode:  adminv1.AccessMode_ACCESS_MODE_ENFORCE,
		Roles: []*adminv1.AccessRole{{Name: "reader", Rules: []*adminv1.AccessRule{{Prefix: []byte("a/"), Read: true}}}},
		Users: []*adminv1.AccessUser{{Name: "ann", Roles: []string{"reader"}}},
	}}
}

func TestSavedPermissionsAreEnforcedAndRefusalsAudited(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		dir := fixture.Dir(t)
		_, table := newGuard(dir, nil)
		go table.Run(t.Context())
		table.Offer(annReads())
		synctest.Wait()

		var log strings.Builder
		restarted, _ := newGuard(dir, &AuditLog{Queue: &log})
		ann := access.With(t.Context(), access.User("ann"))
		if err := restarted.AuthorizeKey(ann, kvserver.VerbGet, []byte("a/secret")); err != nil || log.Len() > 0 {
			t.Errorf("a permitted read got %v and logged %q", err, log.String())
		}
		if err := restarted.AuthorizeKey(ann, kvserver.VerbPut, []byte("a/secret")); !errors.Is(err, kverr.Denied) {
			t.Errorf("a write got %v, want a refusal", err)
		}
		if line := log.String(); !strings.Contains(line, `"user":"ann"`) || strings.Contains(line, `"key"`) {
			t.Errorf("logged %q, want the user but no key", line)
		}
	})
}

func TestAnAdminCallNeedsItsPermissionAndItsAuditLine(t *testing.T) {
	for _, c := range []struct {
		user       string
		disk, want error
	}{{access.Root, nil, nil}, {access.Root, syscall.ENOSPC, kverr.Unavailable}, {"ann", nil, kverr.Denied}} {
		g, table := newGuard(fixture.Dir(t), &AuditLog{Queue: io.Discard, Write: func([]byte) error { return c.disk }})
		table.Offer(annReads())
		ctx := access.With(t.Context(), access.User(c.user))
		if err := g.AuthorizeMethod(ctx, adminv1.Admin_DrainNode_FullMethodName, &adminv1.DrainNodeRequest{}); !errors.Is(err, c.want) {
			t.Errorf("%s with disk error %v: got %v, want %v", c.user, c.disk, err, c.want)
		}
	}
}
