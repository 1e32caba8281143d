package access

import (
	"errors"
	"testing"

	adminv1 "github.com/ringfort/ringfort/api/admin/v1"
	"github.com/ringfort/ringfort/internal/kverr"
)

func TestA8_ARoleLimitsItsUserInTheOpenMode(t *testing.T) {
	const open, report = adminv1.AccessMode_ACCESS_MODE_OPEN, adminv1.AccessMode_ACCESS_MODE_REPORT
	key := []byte("k")
	for _, c := range []struct {
		name       string
		mode       adminv1.AccessMode
		identifies bool
		caller     *Caller
		want       error
	}{
		{"a reader", open, true, User("reader"), kverr.Denied},
		{"a forwarded reader", open, true, Forwarded("reader"), kverr.Denied},
		{"somebody who is not listed", open, true, User("other"), nil},
		{"root", open, true, User(Root), nil},
		{"a reader without certificates", open, false, User("reader"), nil},
		{"a reader in a rehearsal", report, true, User("reader"), nil},
	} {
		g := newGate(t, c.identifies, readers(c.mode, "reader"))
		if err := errors.Join(g.Call(c.caller, Keys), g.Key(c.caller, Read, key)); err != nil {
			t.Errorf("%s cannot read: %v", c.name, err)
		}
		for what, err := range map[string]error{
			"a put":          g.Key(c.caller, Write, key),
			"a range delete": g.Range(c.caller, Write, 0, nil, nil),
			"a new role":     g.Call(c.caller, Grant),
			"a put in etcd":  g.NamespaceKeys(c.caller, Write, key, nil),
		} {
			if !errors.Is(err, c.want) {
				t.Errorf("%s of %s: got %v, want %v", what, c.name, err, c.want)
			}
		}
		if limited := c.want != nil; g.Permits(c.caller, Operate) == limited || g.Enforces(c.caller) != limited {
			t.Errorf("%s is offered other calls than it may make", c.name)
		}
	}
}
