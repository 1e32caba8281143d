package security

import (
	"errors"
	"path/filepath"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/credentials"
	healthv1 "google.golang.org/grpc/health/grpc_health_v1"
	"google.golang.org/grpc/status"

	adminv1 "github.com/ringfort/ringfort/api/admin/v1"
	kvv1 "github.com/ringfort/ringfort/api/kv/v1"
	peerv1 "github.com/ringfort/ringfort/api/peer/v1"
	"github.com/ringfort/ringfort/client"
	"github.com/ringfort/ringfort/internal/certs"
	"github.com/ringfort/ringfort/internal/testing/testcert"
	"github.com/ringfort/ringfort/node/config"
	"github.com/ringfort/ringfort/node/nodetest"
)

// methods are the full names of a service's calls.
func methods(service grpc.ServiceDesc) (names []string) {
	for _, m := range service.Methods {
		names = append(names, "/"+service.ServiceName+"/"+m.MethodName)
	}
	for _, s := range service.Streams {
		names = append(names, "/"+service.ServiceName+"/"+s.StreamName)
	}
	return names
}

// With --certs a cluster works as without, and every call of every service is refused to who
// has no certificate for it, with the way to one.
func TestCertificatesDecideWhoIsServed(t *testing.T) {
	dir := testcert.Dir(t, []string{"n1.test", "n2.test", "n3.test"}, []string{"root"})
	synctest.Test(t, func(t *testing.T) {
		c := nodetest.New(t, nodetest.Options{Logger: nodetest.Logger(), Configure: func(i int, cfg *config.Config) {
			cfg.Certs = filepath.Join(dir, []string{"n1.test", "n2.test", "n3.test"}[i])
		}})
		for _, s := range c.Servers {
			if err := s.Start(); err != nil {
				t.Fatal(err)
			}
		}
		as := func(kind certs.Kind, name string) nodetest.Caller {
			return nodetest.NewCaller(t, dir, certs.Identity{Kind: kind, Name: name})
		}
		nobody, user, node := nodetest.NewCaller(t, dir, certs.Identity{}), as(certs.User, "root"), as(certs.Node, "n2.test")
		if _, err := adminv1.NewAdminClient(user.Conn(c, 0, false)).Init(t.Context(), &adminv1.InitRequest{Shards: 1}); err != nil {
			t.Fatal(err)
		}
		c.AwaitServed(t)
		put := &kvv1.PutRequest{Key: []byte("k"), Value: []byte("v")}
		if _, err := kvv1.NewKVClient(user.Conn(c, 0, false)).Put(t.Context(), put); err != nil {
			t.Fatal(err)
		}

		peerCalls := append(methods(peerv1.Peer_ServiceDesc), methods(peerv1.Snapshots_ServiceDesc)...)
		peerCalls = append(peerCalls, methods(peerv1.History_ServiceDesc)...)
		peerCalls = append(peerCalls, methods(peerv1.Headroom_ServiceDesc)...)
		peerCalls = append(peerCalls, methods(peerv1.Links_ServiceDesc)...)
		peerCalls = append(peerCalls, methods(peerv1.SlowNodes_ServiceDesc)...)
		everything := append(methods(kvv1.KV_ServiceDesc), methods(adminv1.Admin_ServiceDesc)...)
		for _, tc := range []struct {
			name   string
			who    nodetest.Caller
			asPeer bool
			calls  []string
			why    string // part of the refusal; empty: none
		}{
			{"nobody as a node", nobody, true, peerCalls, "a node certificate is required, but none was presented"},
			{"a user as a node", user, true, peerCalls, "belongs to user root, but a node certificate is required: create one with kvctl cert node NAME and start the node with kvnode --certs"},
			{"a node as a node", node, true, peerCalls, ""},
			{"nobody as a user", nobody, false, everything, "a user certificate is required, but none was presented"},
			{"a node as a user", node, false, everything, "belongs to node n2.test, but a user certificate is required: pass one with kvctl --certs"},
		} {
			conn := tc.who.Conn(c, 0, tc.asPeer)
			for _, call := range tc.calls {
				stream, err := conn.NewStream(t.Context(), &grpc.StreamDesc{ServerStreams: true, ClientStreams: true}, call)
				if err != nil {
					t.Fatal(err)
				}
				_ = stream.SendMsg(&peerv1.StoredPlanRequest{}) // the answer says what is wrong
				if err := stream.CloseSend(); err != nil {
					t.Fatal(err)
				}
				err = stream.RecvMsg(&peerv1.StoredPlanResponse{})
				refused := status.Code(err) == codes.Unauthenticated
				if refused != (tc.why != "") || refused && !strings.Contains(err.Error(), tc.why) {
					t.Errorf("%s, %s: %v", tc.name, call, err)
				}
			}
		}
		// Load balancers have no certificate.
		if _, err := healthv1.NewHealthClient(nobody.Conn(c, 0, false)).Check(t.Context(), &healthv1.HealthCheckRequest{}); err != nil {
			t.Error(err)
		}
		// Nor is the peer service there for a user who does not say that he is a node.
		_, err := peerv1.NewPeerClient(user.Conn(c, 0, false)).StoredPlan(t.Context(), &peerv1.StoredPlanRequest{})
		if status.Code(err) != codes.Unimplemented {
			t.Errorf("the peer service answers clients: %v", err)
		}

		// The library needs no time to find out that a certificate is missing.
		wanted := func(security credentials.TransportCredentials, want error) {
			t.Helper()
			kv, err := client.Open(t.Context(), "kv://"+c.Servers[0].Address(), client.WithDialer(c.Dial), client.WithTransportCredentials(security))
			if err != nil {
				t.Fatal(err)
			}
			defer kv.Close()
			began := time.Now()
			_, err = kv.Get(t.Context(), "k")
			if !errors.Is(err, want) || time.Since(began) > time.Second {
				t.Errorf("%v after %v, want %v", err, time.Since(began), want)
			}
			for _, err := range kv.Scan(t.Context(), client.Prefix("")) {
				if !errors.Is(err, want) {
					t.Errorf("scan: %v, want %v", err, want)
				}
			}
		}
		root, err := client.LoadCertificates(filepath.Join(dir, "root"))
		if err != nil {
			t.Fatal(err)
		}
		wanted(root, nil)
		alone, err := credentials.NewClientTLSFromFile(filepath.Join(dir, "ca.crt"), "")
		if err != nil {
			t.Fatal(err)
		}
		wanted(alone, client.ErrUnauthenticated)
	})
}
