package access

import (
	"errors"
	"fmt"
	"testing"
	"time"

	"google.golang.org/protobuf/proto"

	adminv1 "github.com/ringfort/ringfort/api/admin/v1"
	peerv1 "github.com/ringfort/ringfort/api/peer/v1"
	"github.com/ringfort/ringfort/internal/kverr"
)

var modes = []adminv1.AccessMode{adminv1.AccessMode_ACCESS_MODE_OPEN, adminv1.AccessMode_ACCESS_MODE_REPORT, enforce}

// readers returns a table in which the users may read every key.
func readers(mode adminv1.AccessMode, names ...string) *adminv1.AccessTable {
	t := &adminv1.AccessTable{Mode: mode, Roles: []*adminv1.AccessRole{{Name: "r", Rules: []*adminv1.AccessRule{{Read: true}}}}}
	for _, name := range names {
		t.Users = append(t.Users, &adminv1.AccessUser{Name: name, Roles: []string{"r"}})
	}
	return t
}

// replaced returns the last of the tables, after each has replaced the one before. The first change is
// made at 100 µs, the second at 200 µs, and so on.
func replaced(tables ...*adminv1.AccessTable) *adminv1.AccessTable {
	for i := 1; i < len(tables); i++ {
		RecordDeletions(tables[i-1], tables[i], uint64(100*i))
	}
	return tables[len(tables)-1]
}

func issuedAt(name string, us int64) *Caller { return Certified(name, time.UnixMicro(us)) }

func TestA5_ADisabledUserIsRefusedInEveryMode(t *testing.T) {
	for _, mode := range modes {
		for _, identifies := range []bool{true, false} {
			table := readers(mode, "u")
			table.Users[0].Disabled = true
			g := newGate(t, identifies, table)
			for _, c := range []*Caller{User("u"), Forwarded("u")} {
				for _, err := range []error{g.Call(c, Keys), g.Call(c, View), g.Key(c, Read, []byte("k")), g.Range(c, Read, 0, nil, nil)} {
					if !errors.Is(err, kverr.Denied) {
						t.Errorf("%s, identifies %t, via %s: %v", mode, identifies, c.Via(), err)
					}
				}
			}
		}
	}
}

func TestA6_ACertificateEndsWithItsUser(t *testing.T) {
	for _, mode := range modes {
		g, old := newGate(t, true, readers(mode, "u")), issuedAt("u", 100)
		if err := g.Call(old, Keys); err != nil {
			t.Fatal(err)
		}
		table := replaced(readers(mode, "u"), readers(mode), readers(mode, "u"))
		if _, err := g.Offer(&peerv1.VersionedAccess{Table: table, Version: 2}); err != nil {
			t.Fatal(err)
		}
		if err := g.Call(old, Keys); !errors.Is(err, kverr.Unauthenticated) {
			t.Errorf("%s: a new call got %v", mode, err)
		}
		if err := g.Key(old, Read, []byte("k")); !errors.Is(err, kverr.Denied) {
			t.Errorf("%s: an open stream got %v", mode, err)
		}
		if name := g.VerifiedName(old); name != "" {
			t.Errorf("%s: the old certificate counts against the limits of %s", mode, name)
		}
		// This certificate was issued after the deletion, but before the user was created again.
		for _, c := range []*Caller{issuedAt("u", 101), Forwarded("u")} {
			if err := errors.Join(g.Call(c, Keys), g.Key(c, Read, []byte("k"))); err != nil {
				t.Errorf("%s, via %s: %v", mode, c.Via(), err)
			}
		}
	}
}

func TestA6_TheLatestDeletionCounts(t *testing.T) {
	restored := readers(enforce, "u")
	restored.DeletedUsers = []*adminv1.DeletedUser{{Name: "u", DeletedUs: 100}}
	table := replaced(readers(enforce, "u"), readers(enforce), readers(enforce, "u"), readers(enforce), restored)
	if err := newGate(t, true, table).Call(issuedAt("u", 250), Keys); !errors.Is(err, kverr.Unauthenticated) {
		t.Errorf("the certificate of the second user got %v", err)
	}
}

func TestA6_ForgottenDeletionsStillRevoke(t *testing.T) {
	many := []string{"veteran"}
	for i := range maxUnusedNames {
		many = append(many, fmt.Sprint("u", i))
	}
	table := replaced(readers(enforce, append(many, "first")...), readers(enforce, many...), readers(enforce, "veteran"))
	if n := len(table.DeletedUsers); n != maxUnusedNames {
		t.Errorf("%d deletions are listed, want %d", n, maxUnusedNames)
	}
	table = replaced(table, readers(enforce, "veteran", "first"))
	restored := replaced(nil, proto.CloneOf(table))
	for _, g := range []*Gate{newGate(t, true, table), newGate(t, true, restored)} {
		if err := g.Call(issuedAt("first", 50), Keys); !errors.Is(err, kverr.Unauthenticated) {
			t.Errorf("the certificate of a forgotten user got %v", err)
		}
		if err := g.Call(issuedAt("veteran", 50), Keys); err != nil {
			t.Errorf("the certificate of a user who was never deleted got %v", err)
		}
	}
}

func TestAFullTableCanLoseAUser(t *testing.T) {
	full := func(users ...*adminv1.AccessUser) *adminv1.AccessTable {
		rule := &adminv1.AccessRule{Prefix: make([]byte, maxTableBytes-27)}
		return &adminv1.AccessTable{Users: users, Roles: []*adminv1.AccessRole{{Name: "r", Rules: []*adminv1.AccessRule{rule}}}}
	}
	stored, next := full(&adminv1.AccessUser{Name: "somebody"}), full()
	if size := proto.Size(stored); size != maxTableBytes {
		t.Fatalf("the table has %d bytes", size)
	}
	RecordDeletions(stored, next, uint64(time.Date(2027, 1, 1, 0, 0, 0, 0, time.UTC).UnixMicro()))
	if err := Validate(next); err != nil {
		t.Error(err)
	}
}
