package standby

import (
	"testing"
	"testing/synctest"

	adminv1 "github.com/ringfort/ringfort/api/admin/v1"
	kvv1 "github.com/ringfort/ringfort/api/kv/v1"
	"github.com/ringfort/ringfort/node/nodetest"
)

// withOpenPrimary has a primary without certificates, with the user app, and a standby that enforces permissions.
func withOpenPrimary(t *testing.T, app *adminv1.AccessUser, test func(*pair)) {
	synctest.Test(t, func(t *testing.T) {
		p := &pair{T: t}
		p.a.Cluster = nodetest.Start(t, p.a.options(p, 1))
		p.b.Cluster = nodetest.StartSecure(t, p.b.options(p, 2), &adminv1.AccessRole{Name: "app"}, &adminv1.AccessRole{Name: "stranger"})
		reader := &adminv1.AccessRole{Name: "reader", Rules: []*adminv1.AccessRule{{Read: true}}}
		p.a.Access = &adminv1.AccessTable{Users: []*adminv1.AccessUser{app}, Roles: []*adminv1.AccessRole{reader}}
		p.a.StoreAccess()
		p.must(errorOf(p.a.kv().Put(t.Context(), "k", nil)))
		test(p)
	})
}

func TestAStandbyKeepsEnforcingPermissions(t *testing.T) {
	withOpenPrimary(t, &adminv1.AccessUser{Name: "app", Roles: []string{"reader"}}, func(p *pair) {
		p.connect()
		p.a.Access.Mode = adminv1.AccessMode_ACCESS_MODE_REPORT
		p.a.Access.Users = append(p.a.Access.Users, &adminv1.AccessUser{Name: "later"}) // it must not stop the standby
		p.a.StoreAccess()
		p.must(p.demote(&adminv1.DemoteRequest{}))
		p.must(errorOf(p.promote(&adminv1.PromoteRequest{})))
		get := func(user string) error {
			return errorOf(kvv1.NewKVClient(p.b.ConnAs(user, 0)).Get(p.Context(), &kvv1.GetRequest{Key: []byte("k")}))
		}
		p.must(get("app"))
		p.wantError(get("stranger"), "has no permissions")
	})
}

func TestAStandbyRefusesAPrimaryWhoseUserItWouldLockOut(t *testing.T) {
	withOpenPrimary(t, &adminv1.AccessUser{Name: "app"}, func(p *pair) {
		p.must(p.a.schedule())
		p.awaitRecording()
		p.wantError(p.b.follow(), "lock out the primary's user app")
		p.b.Access.Mode = adminv1.AccessMode_ACCESS_MODE_REPORT
		p.b.StoreAccess()
		p.must(p.b.follow())
	})
}
