package clients

import (
	"errors"
	"path/filepath"
	"testing"
	"testing/synctest"
	"time"

	"google.golang.org/grpc/credentials"

	adminv1 "github.com/ringfort/ringfort/api/admin/v1"
	"github.com/ringfort/ringfort/api/wire"
	"github.com/ringfort/ringfort/client"
	"github.com/ringfort/ringfort/internal/certs"
	"github.com/ringfort/ringfort/internal/testing/testcert"
	"github.com/ringfort/ringfort/node/nodetest"
)

// leaseAccess gives the user "reader" a readable prefix and some rights.
func leaseAccess(readable string, rights ...adminv1.AccessRight) *adminv1.AccessTable {
	return &adminv1.AccessTable{
		Mode:  adminv1.AccessMode_ACCESS_MODE_ENFORCE,
		Roles: []*adminv1.AccessRole{{Name: "cache", Rights: rights, Rules: []*adminv1.AccessRule{{Prefix: []byte(readable), Read: true}}}},
		Users: []*adminv1.AccessUser{{Name: "reader", Roles: []string{"cache"}}},
	}
}

// wantOrdinaryReads checks that an absent key is read at the leader for a reason.
func (u *leaseUser) wantOrdinaryReads(key string, why client.LeaseResult) {
	u.t.Helper()
	for range 3 {
		if served := u.read(key, ""); served.By != client.ServedByLeader || served.Lease != why {
			u.t.Fatalf("%s is served by %v with the lease %v, want %v", key, served.By, served.Lease, why)
		}
		time.Sleep(100 * time.Millisecond)
	}
}

func TestLeasesNeedPermissions(t *testing.T) {
	const mayLease = adminv1.AccessRight_ACCESS_RIGHT_LEASE
	dir := testcert.Dir(t, nodetest.Hosts, []string{"root", "reader"})
	set, err := certs.Load(filepath.Join(dir, "reader"), certs.User)
	if err != nil {
		t.Fatal(err)
	}
	synctest.Test(t, func(t *testing.T) {
		c := nodetest.StartWithCerts(t, dir, nodetest.Hosts, nil)
		open := func() *leaseUser {
			return newLeaseHolder(t, c, client.WithTransportCredentials(credentials.NewTLS(set.Client(""))))
		}
		for _, lacking := range []*adminv1.AccessTable{leaseAccess("a/"), leaseAccess("a/k", mayLease), leaseAccess("b/", mayLease)} {
			c.SetAccess(t, dir, leaseAccess("a/", mayLease))
			holder := open()
			holder.hold("a/k", "")
			c.SetAccess(t, dir, lacking)
			if time.Sleep(wire.LeaseDuration); holder.hits("a/k") {
				t.Fatalf("hits go on with only %v", lacking.Roles)
			}
			if string(lacking.Roles[0].Rules[0].Prefix) != "b/" {
				open().wantOrdinaryReads("a/k", client.LeaseDenied)
			} else if _, err := holder.Get(t.Context(), "a/k"); !errors.Is(err, client.ErrDenied) {
				t.Errorf("a read without permission: %v", err)
			}
		}
	})
}
