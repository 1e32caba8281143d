package etcdport

import (
	"context"
	"errors"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials"
	"google.golang.org/grpc/metadata"

	adminv1 "github.com/ringfort/ringfort/api/admin/v1"
	kvv1 "github.com/ringfort/ringfort/api/kv/v1"
	"github.com/ringfort/ringfort/api/wire"
	"github.com/ringfort/ringfort/client"
	"github.com/ringfort/ringfort/internal/clock"
	"github.com/ringfort/ringfort/internal/database"
	"github.com/ringfort/ringfort/internal/kverr"
	"github.com/ringfort/ringfort/node/config"
	"github.com/ringfort/ringfort/node/nodetest"
)

func accessRole(name, prefix string, databases ...database.Number) *adminv1.AccessRole {
	role := &adminv1.AccessRole{Name: name}
	rules := []*adminv1.AccessRule{{Prefix: []byte(prefix), Read: true, Write: true}}
	for _, db := range databases {
		if db == 0 {
			role.Rules = rules
		} else {
			role.Databases = append(role.Databases, &adminv1.DatabaseRules{Database: uint32(db), Rules: rules})
		}
	}
	return role
}

// secured is a node with TLS. The user tenant has the namespace own, and the others have the default one.
type secured struct {
	*nodetest.Cluster
	t *testing.T
}

func withSecured(t *testing.T, test func(*testing.T, secured)) { withSecuredNodes(t, 1, test) }

func withSecuredNodes(t *testing.T, nodes int, test func(*testing.T, secured)) {
	withSecuredUsers(t, nodes, func(t *testing.T, c secured) {
		createNamespaces(t, c.Cluster, "default", "own")
		c.Access.Users[0].Namespace = "own"
		c.StoreAccess()
		test(t, c)
	})
}

// withSecuredUsers has the users, but no namespace yet.
func withSecuredUsers(t *testing.T, nodes int, test func(*testing.T, secured)) {
	var numbered []database.Number
	for db := range database.Count {
		numbered = append(numbered, db)
	}
	synctest.Test(t, func(t *testing.T) {
		o := nodetest.Options{Nodes: nodes, Shards: 1, Configure: func(_ int, c *config.Config) { c.EtcdListen = addressOf(c.Name) }}
		c := nodetest.StartSecure(t, o,
			accessRole("tenant", "", database.Namespaces), accessRole("limited", "a/", database.Namespaces), accessRole("native", "", numbered...))
		test(t, secured{c, t})
	})
}

// as connects with a user's certificate, or with none.
func (c secured) as(user string) caller {
	return newCaller(c.t, c.Cluster, 0, grpc.WithTransportCredentials(credentials.NewTLS(c.TLS(user, 0))))
}

func (c secured) native(user string) *client.Client {
	kv := must(client.Open(c.t.Context(), c.Servers[0].Address(), client.WithDialer(c.Dial), client.WithClock(clock.NewVirtual()),
		client.WithTransportCredentials(credentials.NewTLS(c.TLS(user, 0))),
		client.WithDialOptions(grpc.WithPerRPCCredentials(database.Selection(database.All)))))
	c.t.Cleanup(func() { _ = kv.Close() })
	return kv
}

func withMetadata(t *testing.T, key, value string) context.Context {
	return metadata.AppendToOutgoingContext(t.Context(), key, value)
}

func errorOfCall[T any](_ T, err error) error { return err }

func expectStatus(t *testing.T, what string, got, want error) {
	t.Helper()
	if !errors.Is(got, want) {
		t.Errorf("%s: got %v, want %v", what, got, want)
	}
}

// createdWatch returns a stream that watches the key k.
func createdWatch(ctx context.Context, c caller) pb.Watch_WatchClient {
	stream := must(pb.NewWatchClient(c.conn).Watch(ctx))
	_ = stream.Send(&pb.WatchRequest{RequestUnion: &pb.WatchRequest_CreateRequest{CreateRequest: &pb.WatchCreateRequest{Key: []byte("k")}}})
	must(stream.Recv())
	return stream
}

var keyK = &pb.RangeRequest{Key: []byte("k")}

func TestTheIdentitySelectsTheNamespace(t *testing.T) {
	withSecured(t, func(t *testing.T, c secured) {
		c.as("tenant").put(t, "k", "own")
		c.as(nodetest.Root).put(t, "k", "default")
		login := must(pb.NewAuthClient(c.as("").conn).Authenticate(t.Context(), &pb.AuthenticateRequest{Name: "tenant", Password: c.Tokens["tenant"]}))
		for how, res := range map[string]*pb.RangeResponse{
			"certificate":         must(c.as("tenant").Range(t.Context(), keyK)),
			"token":               must(c.as("").Range(withMetadata(t, "token", login.Token), keyK)),
			"token over identity": must(c.as(nodetest.Root).Range(withMetadata(t, "authorization", "Bearer "+login.Token), keyK)),
		} {
			if string(res.Kvs[0].Value) != "own" || res.Header.ClusterId != login.Header.ClusterId {
				t.Errorf("by %s: %v", how, res)
			}
		}
		expectStatus(t, "nobody", errorOfCall(c.as("").Range(t.Context(), keyK)), rpctypes.ErrGRPCUserEmpty)
		_, err := pb.NewAuthClient(c.as("").conn).Authenticate(t.Context(), &pb.AuthenticateRequest{Name: "limited", Password: login.Token})
		expectStatus(t, "another user's token", err, rpctypes.ErrGRPCAuthFailed)
	})
}

func TestTheGatewayHasTheIdentityOfItsCaller(t *testing.T) {
	withSecured(t, func(t *testing.T, c secured) {
		c.as("tenant").put(t, "k", "v")
		const found = `{"header":{"revision":"2"},"kvs"`
		newSecureWeb(t, c, "tenant").expect(200, found, "POST /v3/kv/range", `{"key":"aw=="}`)
		anonymous := newSecureWeb(t, c, "")
		anonymous.expect(200, found, "POST /v3/kv/range", `{"key":"aw=="}`, "Authorization", c.Tokens["tenant"])
		anonymous.expect(400, `{"code":3,"message":"etcdserver: user name is empty"}`, "POST /v3/kv/range", `{"key":"aw=="}`)
		anonymous.expect(401, `{"code":16,"message":"etcdserver: invalid auth token"}`, "POST /v3/kv/range", `{"key":"aw=="}`, "Authorization", "old")
		anonymous.expect(200, `{"health":"true"`, "GET /health", "")
	})
}

func TestRulesForEtcdLimitTheKeysOfANamespace(t *testing.T) {
	withSecured(t, func(t *testing.T, c secured) {
		limited := c.as("limited")
		limited.put(t, "a/1", "v")
		must(limited.Range(t.Context(), &pb.RangeRequest{Key: []byte("a/"), RangeEnd: []byte("a0")}))
		c.Audit.Take()
		for what, err := range map[string]error{
			"another key":       errorOfCall(limited.Put(t.Context(), &pb.PutRequest{Key: []byte("b")})),
			"a wider range":     errorOfCall(limited.Range(t.Context(), &pb.RangeRequest{Key: []byte("a/"), RangeEnd: []byte("a1")})),
			"an open range":     errorOfCall(limited.Range(t.Context(), &pb.RangeRequest{Key: []byte("a/"), RangeEnd: []byte{0}})),
			"a compaction":      errorOfCall(limited.Compact(t.Context(), &pb.CompactionRequest{Revision: 2})),
			"all other numbers": errorOfCall(c.as("native").Range(t.Context(), keyK)),
		} {
			expectStatus(t, what, err, rpctypes.ErrGRPCPermissionDenied)
		}
		lines := c.Audit.Take()
		if len(lines) != 5 || slices.ContainsFunc(lines, func(l nodetest.AuditLine) bool { return l.OK || l.Call != "etcd" || l.From == "" }) {
			t.Errorf("the audit log has %+v", lines)
		}
	})
}

func TestOnlyThoseWhoMayUseAllDatabasesReachStoredNamespaces(t *testing.T) {
	withSecured(t, func(t *testing.T, c secured) {
		stored := string(database.NamespaceKey("own"))
		for _, user := range []string{"tenant", "native"} {
			expectStatus(t, user+" deletes it", errorOfCall(c.native(user).Delete(t.Context(), stored)), client.ErrDenied)
		}
		began := time.Now()
		time.Sleep(time.Second)
		c.as("tenant").put(t, "k", "secret")
		must(c.native("native").Put(t.Context(), "~last", nil))
		for user, sees := range map[string]bool{"native": false, nodetest.Root: true} {
			var scanned, watched []string
			for item, err := range c.native(user).Scan(t.Context(), client.All(), client.KeysOnly()) {
				scanned = append(scanned, must(item, err).Key)
			}
			for changes, err := range c.native(user).Watch(t.Context(), client.All(), client.Since(began), client.AnyType()) {
				for _, event := range must(changes, err).Events {
					watched = append(watched, event.Key)
				}
				if slices.Contains(watched, "~last") {
					break
				}
			}
			if slices.Contains(scanned, stored) != sees || slices.Contains(watched, stored) != sees || !slices.Contains(scanned, "~last") {
				t.Errorf("%s scans %q and watches %q", user, scanned, watched)
			}
		}
	})
}

func TestAForwardedRequestHasThePermissionsThatItHadOnItsFirstNode(t *testing.T) {
	withSecuredNodes(t, 2, func(t *testing.T, c secured) {
		allDatabases := withMetadata(t, database.Header, database.All.String())
		for i := range c.Servers {
			newCaller(t, c.Cluster, i, grpc.WithTransportCredentials(credentials.NewTLS(c.TLS("tenant", i)))).put(t, "k", "v")
			_, err := kvv1.NewKVClient(c.ConnAs("tenant", i)).Delete(allDatabases, &kvv1.DeleteRequest{Key: database.NamespaceKey("own")})
			expectStatus(t, "a native delete", wire.ErrorFromStatus(err, wire.Unsent), kverr.Denied)
		}
	})
}

func TestALeaseNeedsThePermissionsOfItsKeys(t *testing.T) {
	withSecured(t, func(t *testing.T, c secured) {
		root, limited := c.as(nodetest.Root), c.as("limited")
		lease := must(pb.NewLeaseClient(root.conn).LeaseGrant(t.Context(), &pb.LeaseGrantRequest{TTL: 60})).ID
		must(limited.Put(t.Context(), &pb.PutRequest{Key: []byte("a/1"), Lease: lease}))
		must(root.Put(t.Context(), &pb.PutRequest{Key: []byte("b"), Lease: lease}))
		expectStatus(t, "a put", errorOfCall(limited.Put(t.Context(), &pb.PutRequest{Key: []byte("a/2"), Lease: lease})), rpctypes.ErrGRPCPermissionDenied)
		_, err := pb.NewLeaseClient(limited.conn).LeaseRevoke(t.Context(), &pb.LeaseRevokeRequest{ID: lease})
		expectStatus(t, "a revocation", err, rpctypes.ErrGRPCPermissionDenied)
	})
}

func TestOpenConnectionsFollowTheAccessTable(t *testing.T) {
	withSecured(t, func(t *testing.T, c secured) {
		byToken, withToken := c.as(""), withMetadata(t, "token", c.Tokens["tenant"])
		revoked, moved := createdWatch(withToken, byToken), createdWatch(t.Context(), c.as("tenant"))
		c.Access.Users[0].Tokens = nil
		c.StoreAccess()
		expectStatus(t, "a call with a revoked token", errorOfCall(byToken.Range(withToken, keyK)), rpctypes.ErrGRPCInvalidAuthToken)
		expectStatus(t, "a stream with a revoked token", errorOfCall(revoked.Recv()), rpctypes.ErrGRPCInvalidAuthToken)

		tenant := c.as("tenant")
		tenant.put(t, "other", "own")
		c.Access.Users[0].Namespace = "missing"
		c.StoreAccess()
		expectStatus(t, "a stream of a user who has moved", errorOfCall(moved.Recv()), rpctypes.ErrGRPCPermissionDenied)
		if _, err := tenant.Range(t.Context(), keyK); err == nil || !strings.Contains(err.Error(), "kvctl namespace create") {
			t.Errorf("a call in a missing namespace: %v", err)
		}
	})
}

func TestWithoutTLSOnlyAValidTokenSelectsANamespace(t *testing.T) {
	withCluster(t, nodetest.Options{Nodes: 1, Shards: 1}, func(t *testing.T, c *nodetest.Cluster) {
		token, sum := nodetest.NewToken("tenant", 1)
		forged, _ := nodetest.NewToken("tenant", 2)
		kv := newCaller(t, c, 0)
		_, err := pb.NewAuthClient(kv.conn).Authenticate(t.Context(), &pb.AuthenticateRequest{Name: "tenant", Password: token})
		expectStatus(t, "a token that the node does not know", err, rpctypes.ErrGRPCAuthFailed)

		createNamespaces(t, c, "default", "own")
		c.Access = &adminv1.AccessTable{Users: []*adminv1.AccessUser{{Name: "tenant", Namespace: "own", Tokens: []*adminv1.AccessToken{{Sha256: sum}}}}}
		c.StoreAccess()
		must(kv.Put(withMetadata(t, "token", token), &pb.PutRequest{Key: []byte("k")}))
		if res := must(kv.Range(t.Context(), keyK)); res.Count != 0 {
			t.Errorf("the default namespace has %v", res.Kvs)
		}
		expectStatus(t, "a wrong token", errorOfCall(kv.Range(withMetadata(t, "token", forged), keyK)), rpctypes.ErrGRPCInvalidAuthToken)
	})
}

func TestUL1_AUsersLimitsApplyOnTheEtcdPort(t *testing.T) {
	withSecured(t, func(t *testing.T, c secured) {
		c.Access.Users[0].Limits = &adminv1.UserLimits{MaxBandwidth: 1 << 10, MaxConnections: 1}
		c.StoreAccess()
		first := c.as("tenant")
		first.put(t, "k", "v")
		expectStatus(t, "a second connection", errorOfCall(c.as("tenant").Range(t.Context(), keyK)), rpctypes.ErrGRPCRequestTooManyRequests)
		first.put(t, "k", strings.Repeat("v", 10<<10))
		expectStatus(t, "a call in debt", errorOfCall(first.Range(t.Context(), keyK)), rpctypes.ErrGRPCRequestTooManyRequests)
		time.Sleep(20 * time.Second)
		must(first.Range(t.Context(), keyK))
		expectStatus(t, "a call after a large response", errorOfCall(first.Range(t.Context(), keyK)), rpctypes.ErrGRPCRequestTooManyRequests)
	})
}
