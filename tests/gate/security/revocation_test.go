package security

import (
	"context"
	"errors"
	"fmt"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	adminv1 "github.com/ringfort/ringfort/api/admin/v1"
	kvv1 "github.com/ringfort/ringfort/api/kv/v1"
	peerv1 "github.com/ringfort/ringfort/api/peer/v1"
	"github.com/ringfort/ringfort/api/wire"
	"github.com/ringfort/ringfort/client"
	"github.com/ringfort/ringfort/internal/certs"
	"github.com/ringfort/ringfort/internal/kverr"
	"github.com/ringfort/ringfort/internal/testing/testcert"
	"github.com/ringfort/ringfort/node/config"
	"github.com/ringfort/ringfort/node/control/registry"
	"github.com/ringfort/ringfort/node/nodetest"
	"github.com/ringfort/ringfort/shardmap"
)

// When a user has been disabled nothing more is served to them, by no node, on no connection,
// although the system shard changes its leader meanwhile and some nodes have no replica of it.
func TestNothingIsServedToADisabledUser(t *testing.T) {
	hosts := slices.Concat(nodetest.Hosts, []string{"n4.test", "n5.test"})
	dir := testcert.Dir(t, hosts, []string{"root", "both"})
	synctest.Test(t, func(t *testing.T) {
		c := nodetest.StartWithCerts(t, dir, hosts, nil)
		as := func(user string, index int) *session {
			return newSession(t.Context(), nodetest.NewCaller(t, dir, certs.Identity{Kind: certs.User, Name: user}).Conn(c, index, false))
		}
		root := as("root", 0)
		write := func(key string) {
			t.Helper()
			if _, err := root.kv.Put(t.Context(), &kvv1.PutRequest{Key: []byte(key)}); err != nil {
				t.Fatal(err)
			}
		}
		table, _ := nodetest.SampleAccess(t)
		both := table.GetUsers()[2]
		for round := range 3 {
			both.Disabled = false
			c.SetAccess(t, dir, table)
			var disabled atomic.Bool
			var served atomic.Int64
			stop := make(chan struct{})
			var load sync.WaitGroup
			for i := range hosts {
				s := as("both", i)
				load.Go(func() {
					for {
						select {
						case <-stop:
							return
						case <-time.After(time.Millisecond):
						}
						after := disabled.Load()
						for _, err := range []error{calls["unary get"](s), calls["get"](s), calls["scan"](s)} {
							if err == nil && after {
								t.Errorf("round %d: n%d serves who was disabled", round, i+1)
							} else if err == nil {
								served.Add(1)
							}
						}
					}
				})
			}
			leader := c.Leader(registry.FirstDataShard).Index
			changes, ended := make(chan string, 100), make(chan error, 1)
			go func() { ended <- watchKeys(t.Context(), as("both", leader), changes) }()
			for _, want := range []string{watching, "a/early"} {
				select {
				case got := <-changes:
					if got != want {
						t.Fatalf("the watch shows %s, want %s", got, want)
					}
				case err := <-ended:
					t.Fatalf("the watch ended early: %v", err)
				}
				if want == watching {
					write("a/early")
				}
			}
			// The rest of a round may take less virtual time than the readers' first pause.
			for began := time.Now(); served.Load() == 0 && time.Since(began) < time.Second; {
				time.Sleep(time.Millisecond)
			}
			load.Go(func() {
				group, _ := c.Leader(shardmap.SystemShard).Node().Store().Group(shardmap.SystemShard)
				if err := group.TransferLeadership(context.Background(), ""); err != nil {
					t.Error(err)
				}
			})
			both.Disabled = true
			if done := c.SetAccess(t, dir, table); len(done.GetBehind()) > 0 {
				t.Fatalf("not all nodes know: %v", done)
			}
			disabled.Store(true)
			write("a/late")
			select {
			case err := <-ended:
				if !errors.Is(wire.ErrorFromStatus(err, wire.Unsent), kverr.Denied) || len(changes) > 0 {
					t.Errorf("round %d: the watch ended with %v and shows %d changes more", round, err, len(changes))
				}
			case <-time.After(2 * time.Second):
				t.Fatalf("round %d: the watch goes on", round)
			}
			close(stop)
			load.Wait()
			if served.Load() == 0 {
				t.Errorf("round %d: nothing was served before", round)
			}
		}
	})
}

// A watch in which nothing happens ends when its token is taken away, and says how to get another.
func TestAWatchEndsWithItsToken(t *testing.T) {
	dir := testcert.Dir(t, nodetest.Hosts, []string{"root"})
	synctest.Test(t, func(t *testing.T) {
		c := nodetest.StartWithCerts(t, dir, nodetest.Hosts, nil)
		table, tokens := nodetest.SampleAccess(t)
		c.SetAccess(t, dir, table)
		user := table.GetUsers()[2]
		ctx := tokenContext(t.Context(), tokens[user.GetName()])
		s := newSession(ctx, nodetest.NewCaller(t, dir, certs.Identity{}).Conn(c, c.Leader(registry.FirstDataShard).Index, false))
		changes, ended := make(chan string, 1), make(chan error, 1)
		go func() { ended <- watchKeys(ctx, s, changes) }()
		select {
		case <-changes:
		case err := <-ended:
			t.Fatalf("the watch ended early: %v", err)
		}
		user.Tokens = nil
		c.SetAccess(t, dir, table)
		select {
		case err := <-ended:
			if err = wire.ErrorFromStatus(err, wire.Unsent); !errors.Is(err, kverr.Denied) || !strings.Contains(err.Error(), "kvctl user token") {
				t.Errorf("the watch ended with %v", err)
			}
		case <-time.After(2 * time.Second):
			t.Error("the watch goes on")
		}
	})
}

// watching is what watchKeys tells when it has begun.
const watching = "watching"

// watchKeys tells of each key that changes below a/, until the watch ends.
func watchKeys(ctx context.Context, s *session, changes chan<- string) error {
	stream, err := s.kv.Watch(ctx, &kvv1.WatchRequest{
		Shard: uint64(registry.FirstDataShard), Slots: &kvv1.Arc{To: shardmap.Slots}, From: []byte("a/"), To: []byte("a0"), FromNow: true,
	})
	for first := true; err == nil; first = false {
		var frame *kvv1.WatchFrame
		if frame, err = stream.Recv(); err == nil && frame.GetError() != nil {
			err = fmt.Errorf("redirected: %w", wire.ErrorFromProto(frame.GetError()))
		}
		if first && err == nil {
			changes <- watching
		}
		for _, set := range frame.GetSets() {
			for _, change := range set.GetChanges() {
				changes <- string(change.GetKey())
			}
		}
	}
	return err
}

// Who passes on an operation for a user is believed if a certificate says that it is a node,
// also by a node that serves those without one.
func TestOnlyNodesSpeakForUsers(t *testing.T) {
	dir := testcert.Dir(t, nodetest.Hosts, []string{"root"})
	synctest.Test(t, func(t *testing.T) {
		c := nodetest.StartWithCerts(t, dir, nodetest.Hosts, nil)
		s := c.Leader(registry.FirstDataShard)
		if err := s.Stop(); err != nil {
			t.Fatal(err)
		}
		s.Configure(func(cfg *config.Config) { cfg.CertsOptional = true })
		if err := s.Start(); err != nil {
			t.Fatal(err)
		}
		c.AwaitServed(t)
		cluster := s.Node().Map().ClusterID()
		forward := func(who nodetest.Caller, caller string) kverr.Kind {
			resp, err := peerv1.NewPeerClient(who.Conn(c, s.Index, true)).Forward(t.Context(), &peerv1.ForwardRequest{
				ClusterId: cluster, Caller: caller, Operation: &kvv1.Operation{Kind: opGet, Key: key},
			})
			return kverr.KindOf(errors.Join(wire.ErrorFromStatus(err, wire.Unsent), wire.ErrorFromProto(resp.GetAnswer().GetError())))
		}
		node := nodetest.NewCaller(t, dir, certs.Identity{Kind: certs.Node, Name: nodetest.Hosts[0]})
		for _, tc := range []struct {
			name   string
			who    nodetest.Caller
			caller string
			want   []kverr.Kind
		}{
			{"a node for root", node, "root", []kverr.Kind{kverr.None, kverr.NotLeader, kverr.Unavailable}},
			{"a node for a user without rights", node, "u", []kverr.Kind{kverr.Denied}},
			{"a node for nobody", node, "", []kverr.Kind{kverr.Unauthenticated}},
			{"who has no certificate, for root", nodetest.NewCaller(t, dir, certs.Identity{}), "root", []kverr.Kind{kverr.Unauthenticated}},
		} {
			if got := forward(tc.who, tc.caller); !slices.Contains(tc.want, got) {
				t.Errorf("%s: %v, want one of %v", tc.name, got, tc.want)
			}
		}
	})
}

// A node that starts goes by the rights that it knew, before it has heard from any other.
func TestRightsAreThereAfterARestart(t *testing.T) {
	dir := testcert.Dir(t, nodetest.Hosts, []string{"root", "both"})
	synctest.Test(t, func(t *testing.T) {
		c := nodetest.StartWithCerts(t, dir, nodetest.Hosts, nil)
		table, _ := nodetest.SampleAccess(t)
		c.SetAccess(t, dir, table)
		time.Sleep(time.Second) // copies are stored meanwhile; nothing waits for them
		for _, s := range c.Servers {
			if err := s.Stop(); err != nil {
				t.Fatal(err)
			}
		}
		if err := c.Servers[0].Start(); err != nil { // alone: the system shard has no leader
			t.Fatal(err)
		}
		who := nodetest.NewCaller(t, dir, certs.Identity{Kind: certs.User, Name: "both"}).Conn(c, 0, false)
		_, err := adminv1.NewAdminClient(who).NodeStatus(t.Context(), &adminv1.NodeStatusRequest{})
		if !errors.Is(wire.ErrorFromStatus(err, wire.Unsent), kverr.Denied) {
			t.Error(err)
		}
	})
}

// A cluster gets from open to enforced rights under load: who has the rights notices nothing, and
// who lacks them is served until the last step: first as a stranger, and then counted as a user.
func TestRightsAreTurnedOnUnderLoad(t *testing.T) {
	dir := testcert.Dir(t, nodetest.Hosts, []string{"root", "both", "other"})
	synctest.Test(t, func(t *testing.T) {
		c := nodetest.StartWithCerts(t, dir, nodetest.Hosts, nil)
		table, _ := nodetest.SampleAccess(t)
		both, err := client.LoadCertificates(filepath.Join(dir, "both"))
		if err != nil {
			t.Fatal(err)
		}
		other := newSession(t.Context(), nodetest.NewCaller(t, dir, certs.Identity{Kind: certs.User, Name: "other"}).Conn(c, 0, false))
		var load *writer
		for _, step := range []struct {
			mode    adminv1.AccessMode
			refused bool
			counted bool
		}{
			{adminv1.AccessMode_ACCESS_MODE_OPEN, false, false},
			{adminv1.AccessMode_ACCESS_MODE_REPORT, false, true},
			{adminv1.AccessMode_ACCESS_MODE_ENFORCE, true, true},
		} {
			next := &adminv1.AccessTable{Mode: step.mode, Roles: table.Roles, Users: slices.Clone(table.Users)}
			if step.mode == adminv1.AccessMode_ACCESS_MODE_OPEN { // it would hold a listed user to its roles
				next.Users = slices.DeleteFunc(next.Users, func(u *adminv1.AccessUser) bool { return u.GetName() == "other" })
			}
			c.SetAccess(t, dir, next)
			if load == nil {
				load = startWriter(t, c, "a/load", both, 2*time.Millisecond)
			}
			if err := calls["unary put"](other); nodetest.Refused(t, err) != step.refused {
				t.Errorf("%s: %v", step.mode, err)
			}
			counted := false
			root := nodetest.NewCaller(t, dir, certs.Identity{Kind: certs.User, Name: "root"}).Conn(c, c.Leader(shardmap.SystemShard).Index, false)
			held, err := adminv1.NewAdminClient(root).GetAccess(t.Context(), &adminv1.GetAccessRequest{})
			if err != nil {
				t.Fatal(err)
			}
			for _, r := range held.GetRefusals() {
				counted = counted || r.GetUser() == "other" && r.GetRight() == "write" && string(r.GetKey()) == string(key)
			}
			if counted != step.counted {
				t.Errorf("%s: counted %v: %v", step.mode, counted, held.GetRefusals())
			}
			time.Sleep(100 * time.Millisecond)
		}
		load.end()
		if load.written < 20 {
			t.Errorf("only %d keys were written", load.written)
		}
	})
}
