package clients

import (
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	adminv1 "github.com/ringfort/ringfort/api/admin/v1"
	"github.com/ringfort/ringfort/internal/certs"
	"github.com/ringfort/ringfort/internal/testing/testcert"
	"github.com/ringfort/ringfort/node/config"
	"github.com/ringfort/ringfort/node/control/registry"
	"github.com/ringfort/ringfort/node/nodetest"
)

func TestSlowRequestsListsOnlySlowOnesAndNamesMissingNodes(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newStagedCluster(t, 3, 1)
		c.hangLeaderLog()
		time.AfterFunc(stall, c.heal)
		c.user.write("slow", "v")
		c.user.write("fast", "v")
		asked, down := c.Cluster.Client(t, (c.leader.Index+1)%3), c.Servers[(c.leader.Index+2)%3]
		if err := down.Stop(); err != nil {
			t.Fatal(err)
		}
		r, err := asked.SlowRequests(t.Context(), &adminv1.SlowRequestsRequest{})
		if err != nil || r.GetThresholdUs() != 100_000 || len(r.GetMissing()) != 1 || r.GetMissing()[0].GetName() != down.Name {
			t.Fatalf("%v, %v", r, err)
		}
		if all := r.GetRequests(); len(all) != 1 || string(all[0].GetKey()) != "slow" || all[0].GetOperation() != "put" {
			t.Errorf("the requests are %v", all)
		}
		if r, err := asked.SlowRequests(t.Context(), &adminv1.SlowRequestsRequest{Local: true}); err != nil || len(r.GetRequests())+len(r.GetMissing()) > 0 {
			t.Errorf("the local report of a follower: %v, %v", r, err)
		}
	})
}

func TestSlowRequestsShowKeysOnlyToTheirReaders(t *testing.T) {
	dir := testcert.Dir(t, nodetest.Hosts, []string{"root", "reader", "writer", "both", "operator"})
	synctest.Test(t, func(t *testing.T) {
		c := nodetest.StartWithCerts(t, dir, nodetest.Hosts, nil)
		for _, s := range c.Servers {
			if err := s.Stop(); err != nil {
				t.Fatal(err)
			}
			s.Configure(func(cfg *config.Config) { cfg.SlowRequestThreshold = stall })
			if err := s.Start(); err != nil {
				t.Fatal(err)
			}
			c.AwaitServed(t)
		}
		table, _ := nodetest.SampleAccess(t)
		for _, user := range table.GetUsers() {
			if name := user.GetName(); name == "reader" || name == "writer" {
				user.Roles = append(user.Roles, "operator")
			}
		}
		c.SetAccess(t, dir, table)
		as := func(user string, index int) nodetest.Client {
			conn := nodetest.NewCaller(t, dir, certs.Identity{Kind: certs.User, Name: user}).Conn(c, index, false)
			return nodetest.NewClient(t, conn)
		}
		leader := c.Leader(registry.FirstDataShard)
		for _, key := range []string{"a/1", "b/1"} {
			leader.HangLog()
			time.AfterFunc(stall, leader.Unhang)
			as("root", leader.Index).MustPut(key, "secret")
		}

		for index, local := range map[int]bool{leader.Index: true, (leader.Index + 1) % 3: false} {
			request := &adminv1.SlowRequestsRequest{Local: local}
			for user, want := range map[string][]string{"root": {"b/1", "a/1"}, "reader": {"", "a/1"}, "writer": {"", ""}, "operator": {"", ""}} {
				report, err := as(user, index).SlowRequests(t.Context(), request)
				var keys []string
				for _, r := range report.GetRequests() {
					keys = append(keys, string(r.GetKey()))
				}
				if err != nil || !slices.Equal(keys, want) || strings.Contains(report.String(), "secret") {
					t.Errorf("%s, local %t: %v (%v), want the keys %q", user, local, report, err, want)
				}
			}
			if _, err := as("both", index).SlowRequests(t.Context(), request); !nodetest.Refused(t, err) {
				t.Errorf("a user without the view permission, local %t: %v", local, err)
			}
		}
	})
}
