package security

import (
	"testing"
	"testing/synctest"
	"time"

	adminv1 "github.com/ringfort/ringfort/api/admin/v1"
	kvv1 "github.com/ringfort/ringfort/api/kv/v1"
	"github.com/ringfort/ringfort/internal/certs"
	"github.com/ringfort/ringfort/internal/testing/testcert"
	"github.com/ringfort/ringfort/node/auth"
	"github.com/ringfort/ringfort/node/control/registry"
	"github.com/ringfort/ringfort/node/nodetest"
	"github.com/ringfort/ringfort/shardmap"
)

func TestForwardedRequestsAreCountedOnce(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := nodetest.Start(t, nodetest.Options{Logger: nodetest.Logger(), Shards: 1})
		leader := c.Leader(registry.FirstDataShard)
		other := c.Client(t, (leader.Index+1)%3)
		for range 100 {
			other.MustPut("hot", "v")
		}
		time.Sleep(5 * time.Second)

		r, err := other.Traffic(t.Context(), &adminv1.TrafficRequest{})
		if err != nil || len(r.Keys) != 1 || len(r.Shards) != 1 || len(r.Nodes) != 3 || len(r.Missing) != 0 {
			t.Fatalf("%v, %v", r, err)
		}
		if k := r.Keys[0]; string(k.Key) != "hot" || k.Shard != uint64(registry.FirstDataShard) || k.Rate.Writes != 10 || r.Shards[0].Rate.Writes != 10 {
			t.Errorf("after 100 writes of one key: %v", r)
		}
		if r, err := other.Traffic(t.Context(), &adminv1.TrafficRequest{Local: true}); err != nil || len(r.Shards) != 0 {
			t.Errorf("the node that has only forwarded them reports %v, %v", r, err)
		}
		h, err := other.History(t.Context(), &adminv1.HistoryRequest{})
		if err != nil || len(h.Points) == 0 || len(h.Heat) == 0 {
			t.Fatalf("%v, %v", h, err)
		}
		var writes float64
		for _, p := range h.Points {
			writes += p.Rate.Writes * float64(h.IntervalUs) / 1e6
		}
		if last := h.Points[len(h.Points)-1]; writes < 99.9 || writes > 100.1 || last.LogBytes == 0 {
			t.Errorf("the history has %v writes and ends with %v", writes, last)
		}

		if err := leader.Stop(); err != nil {
			t.Fatal(err)
		}
		asked := time.Now()
		h, err = other.History(t.Context(), &adminv1.HistoryRequest{})
		if took := time.Since(asked); err != nil || len(h.Missing) != 1 || h.Missing[0].Reason == "" || took > time.Second {
			t.Errorf("with a node down: %v are missing after %v: %v", h.GetMissing(), took, err)
		}
	})
}

func TestHotKeysAreNamedOnlyToTheirReaders(t *testing.T) {
	dir := testcert.Dir(t, nodetest.Hosts, []string{"root", "reader"})
	synctest.Test(t, func(t *testing.T) {
		audit := new(journal)
		c := nodetest.StartWithCerts(t, dir, nodetest.Hosts, func(int) *auth.AuditLog { return &auth.AuditLog{Write: audit.write, Queue: audit} })
		table, _ := nodetest.SampleAccess(t)
		table.Roles[0].Rights = []adminv1.AccessRight{adminv1.AccessRight_ACCESS_RIGHT_VIEW} // The reader may read a/.
		c.SetAccess(t, dir, table)
		as := func(user string, index int) *session {
			return newSession(t.Context(), nodetest.NewCaller(t, dir, certs.Identity{Kind: certs.User, Name: user}).Conn(c, index, false))
		}
		leader := c.Leader(registry.FirstDataShard).Index
		root := as("root", leader)
		for range 50 {
			for _, key := range []string{"a/open", "a/open", "b/secret"} {
				if _, err := root.kv.Get(t.Context(), &kvv1.GetRequest{Key: []byte(key)}); err != nil {
					t.Fatal(err)
				}
			}
		}
		time.Sleep(time.Second)

		lines := len(audit.since(0))
		for _, tc := range []struct {
			user   string
			index  int
			local  bool
			second string
		}{
			{"root", (leader + 1) % 3, false, "b/secret"},
			{"reader", (leader + 1) % 3, false, ""},
			{"reader", leader, false, ""},
			{"reader", leader, true, ""},
		} {
			r, err := as(tc.user, tc.index).admin.Traffic(t.Context(), &adminv1.TrafficRequest{Local: tc.local})
			if err != nil || len(r.Keys) != 2 || string(r.Keys[0].Key) != "a/open" || string(r.Keys[1].Key) != tc.second {
				t.Errorf("%+v: %v, %v", tc, r.GetKeys(), err)
			}
		}
		if added := audit.since(lines); len(added) > 0 {
			t.Errorf("the audit log has gained %q", added)
		}
		system := as("root", c.Leader(shardmap.SystemShard).Index)
		if held, err := system.admin.GetAccess(t.Context(), &adminv1.GetAccessRequest{}); err != nil || len(held.Refusals) > 0 {
			t.Errorf("the refusals are %v, %v", held.GetRefusals(), err)
		}
	})
}
