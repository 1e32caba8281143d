package etcdport

import (
	"context"
	"strings"
	"testing"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	adminv1 "github.com/ringfort/ringfort/api/admin/v1"
	"github.com/ringfort/ringfort/internal/database"
	"github.com/ringfort/ringfort/internal/kverr"
	"github.com/ringfort/ringfort/internal/restoring"
	"github.com/ringfort/ringfort/node/nodetest"
)

// This file tests that nobody reaches a namespace by accident.

func createNamespaces(t *testing.T, c *nodetest.Cluster, names ...string) {
	for _, name := range names {
		must(adminv1.NewNamespacesClient(grpcPortOf(t, c)).CreateNamespace(t.Context(), &adminv1.CreateNamespaceRequest{Name: name}))
	}
}

// changeAccess edits the stored table, as kvctl does.
func changeAccess(ctx context.Context, c *nodetest.Cluster, edit func(*adminv1.AccessTable)) error {
	return c.AskController(ctx, func(admin adminv1.AdminClient) error {
		held, err := admin.GetAccess(ctx, &adminv1.GetAccessRequest{})
		if err != nil {
			return err
		}
		edit(held.Table)
		return errorOfCall(admin.SetAccess(ctx, &adminv1.SetAccessRequest{Table: held.Table, IfVersion: held.Version}))
	})
}

// addUser returns a context with the new user's token.
func addUser(t *testing.T, c *nodetest.Cluster, name, namespace string) context.Context {
	token, sum := nodetest.NewToken(name, 1)
	must(0, changeAccess(t.Context(), c, func(table *adminv1.AccessTable) {
		table.Users = append(table.Users, &adminv1.AccessUser{Name: name, Namespace: namespace, Tokens: []*adminv1.AccessToken{{Sha256: sum}}})
	}))
	return withMetadata(t, "token", token)
}

// expectNoStore requires that reads, writes and watches fail with a remedy.
func (c caller) expectNoStore(t *testing.T, ctx context.Context, remedy string) {
	t.Helper()
	for what, err := range map[string]error{
		"a get":              errorOfCall(c.Range(ctx, keyK)),
		"a serializable get": errorOfCall(c.Range(ctx, &pb.RangeRequest{Key: keyK.Key, Serializable: true})),
		"a put":              errorOfCall(c.Put(ctx, &pb.PutRequest{Key: keyK.Key})),
		"a lease":            errorOfCall(pb.NewLeaseClient(c.conn).LeaseGrant(ctx, &pb.LeaseGrantRequest{TTL: 60})),
	} {
		if status.Code(err) != codes.FailedPrecondition || !strings.Contains(err.Error(), remedy) {
			t.Errorf("%s: got %v, want an error with %q", what, err, remedy)
		}
	}
	stream := must(pb.NewWatchClient(c.conn).Watch(ctx))
	_ = stream.Send(&pb.WatchRequest{RequestUnion: &pb.WatchRequest_CreateRequest{CreateRequest: &pb.WatchCreateRequest{Key: keyK.Key}}}) // Recv has the error
	if res, err := stream.Recv(); !strings.Contains(res.GetCancelReason()+status.Convert(err).Message(), remedy) {
		t.Errorf("a watch: got %v and %v, want an error with %q", res, err, remedy)
	}
}

func TestA7_DefaultIsNotCreatedBesideAnotherNamespace(t *testing.T) {
	withCluster(t, nodetest.Options{Nodes: 1, Shards: 3}, func(t *testing.T, c *nodetest.Cluster) {
		anonymous := newCaller(t, c, 0)
		must(anonymous.Range(t.Context(), keyK))
		createNamespaces(t, c, "postgres")
		anonymous.expectNoStore(t, t.Context(), "log in as a user")
		// Clients and load balancers ask for these without a login.
		must(pb.NewClusterClient(anonymous.conn).MemberList(t.Context(), &pb.MemberListRequest{}))
		newWeb(t, c).expect(200, `{"health":"true"`, "GET /health", "")

		createNamespaces(t, c, "default")
		if got := anonymous.put(t, "k", "v"); got != 2 {
			t.Errorf("the first put has revision %d", got)
		}
	})
}

func TestA7_AUserWhoCannotListNamespacesDoesNotCreateDefault(t *testing.T) {
	withSecuredUsers(t, 1, func(t *testing.T, c secured) {
		createNamespaces(t, c.Cluster, "postgres")
		c.as("tenant").expectNoStore(t, t.Context(), "kvctl namespace create")
	})
}

func TestA7_OnlyEarlierUsersReachDefaultWithoutNamingIt(t *testing.T) {
	withCluster(t, nodetest.Options{Nodes: 1, Shards: 1}, func(t *testing.T, c *nodetest.Cluster) {
		kv, early := newCaller(t, c, 0), addUser(t, c, "early", "")
		must(kv.Put(early, &pb.PutRequest{Key: keyK.Key}))
		createNamespaces(t, c, "postgres")
		kv.expectNoStore(t, addUser(t, c, "late", ""), "kvctl user set late --namespace")
		kv.expectNoStore(t, addUser(t, c, "lost", "nosuch"), "kvctl namespace create")
		for _, ctx := range []context.Context{early, t.Context()} {
			if must(kv.Range(ctx, keyK)).Count != 1 {
				t.Error("an earlier client has lost its keys")
			}
		}

		owner := addUser(t, c, "owner", "default")
		kv.expectNoStore(t, t.Context(), "default has been assigned to a user")
		must(pb.NewClusterClient(kv.conn).MemberList(t.Context(), &pb.MemberListRequest{}))
		for _, ctx := range []context.Context{early, owner} {
			if must(kv.Range(ctx, keyK)).Count != 1 {
				t.Error("a user of default does not see its keys")
			}
		}
	})
}

func TestA7_PermissionsInEtcdNeedANamedNamespace(t *testing.T) {
	withSecuredUsers(t, 1, func(t *testing.T, c secured) {
		createNamespaces(t, c.Cluster, "postgres")
		newTenant := func(namespace string) func(*adminv1.AccessTable) {
			return func(table *adminv1.AccessTable) {
				table.Users = append(table.Users, &adminv1.AccessUser{Name: "new" + namespace, Roles: []string{"tenant"}, Namespace: namespace})
			}
		}
		for what, edit := range map[string]func(*adminv1.AccessTable){
			"a new user":   newTenant(""),
			"another role": func(table *adminv1.AccessTable) { table.Users[2].Roles = []string{"tenant"} },
			"a wider role": func(table *adminv1.AccessTable) { table.Roles[2] = accessRole("native", "", database.Namespaces) },
		} {
			expectStatus(t, what, changeAccess(t.Context(), c.Cluster, edit), kverr.Invalid)
		}
		must(0, changeAccess(t.Context(), c.Cluster, newTenant("default")))
		must(0, changeAccess(t.Context(), c.Cluster, func(table *adminv1.AccessTable) { table.Users[1].Roles = []string{"tenant"} }))
		must(0, changeAccess(restoring.WithUsers(t.Context()), c.Cluster, newTenant("")))
	})
}
