package commands

import (
	"context"
	"errors"
	"fmt"
	"path/filepath"
	"strconv"
	"strings"
	"testing"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/credentials"
	"google.golang.org/grpc/status"

	adminv1 "github.com/ringfort/ringfort/api/admin/v1"
	"github.com/ringfort/ringfort/client"
	"github.com/ringfort/ringfort/cluster/collectionclient"
	"github.com/ringfort/ringfort/cmd/kvctl/internal/cmdenv"
	"github.com/ringfort/ringfort/internal/collection"
	"github.com/ringfort/ringfort/internal/database"
	"github.com/ringfort/ringfort/internal/testing/testcert"
	"github.com/ringfort/ringfort/node/config"
	"github.com/ringfort/ringfort/node/nodetest"
)

// This file has the kinds of data in the table of promises, and the clusters that store them.

const (
	promisedPrefix    = "app/"
	promisedKey       = promisedPrefix + "key"
	promisedNamespace = "tenant"
	etcdAddress       = "n1.test:2379"
)

// The users of a promiseSite, beside nodetest.Root.
const (
	owner    = "owner"    // reads and writes promisedPrefix
	viewer   = "viewer"   // only reads it
	stranger = "stranger" // reads and writes all other databases
	analyst  = "analyst"  // reads all databases and its own namespace
)

// dataKind is a kind of data: where it lies, and how an application uses it.
type dataKind struct {
	name string
	db   database.Number
	open func(s promiseSite, user string) application
}

// application uses promisedKey. Its errors match those of package client.
type application interface {
	put(value string) error
	get() (keyState, error)
	remove() error
	removeRange() error
	// past returns all that the cluster tells of the key's earlier values.
	past() string
}

// keyState is what a copy of a key has to preserve.
type keyState struct {
	value   string
	expires int64 // in microseconds, or the ID of a lease
}

// promiseSite is a secure cluster for one kind of data. Its kvctl runs as root.
type promiseSite struct {
	site
	kind     dataKind
	certsDir string
}

// start returns a cluster that is ready for the application's writes.
func (k dataKind) start(t *testing.T, o nodetest.Options) promiseSite {
	s := k.startEmpty(t, o)
	if k.db == database.Namespaces {
		s.kvctl("namespace", "create", promisedNamespace)
	}
	return s
}

// startEmpty returns a cluster that has only the users.
func (k dataKind) startEmpty(t *testing.T, o nodetest.Options) promiseSite {
	users := []string{owner, viewer, stranger, analyst}
	audit := new(nodetest.Audit)
	o.Nodes = max(o.Nodes, 1)
	o.Shards = 1
	o.Latency = time.Millisecond // a TTL that is sent instead of an expiration time then arrives late
	o.Certs = testcert.Dir(t, nodetest.Hosts, append(users, nodetest.Root))
	o.Audit = audit.Log
	o.Configure = func(_ int, c *config.Config) {
		c.EtcdListen = c.Name + ".test:2379"
		c.AuditKeys = true
	}
	s := promiseSite{kind: k, certsDir: o.Certs}
	s.site = site{T: t, cluster: nodetest.Start(t, o), home: t.TempDir(), certs: filepath.Join(o.Certs, nodetest.Root)}
	s.cluster.Audit = audit

	roles := make(map[string]*adminv1.AccessRole)
	s.cluster.Access = &adminv1.AccessTable{Mode: adminv1.AccessMode_ACCESS_MODE_ENFORCE}
	for _, name := range users {
		roles[name] = &adminv1.AccessRole{Name: name}
		s.cluster.Access.Roles = append(s.cluster.Access.Roles, roles[name])
		s.cluster.Access.Users = append(s.cluster.Access.Users, &adminv1.AccessUser{Name: name, Roles: []string{name}, Namespace: promisedNamespace})
	}
	allow(roles[owner], k.db, &adminv1.AccessRule{Prefix: []byte(promisedPrefix), Read: true, Write: true})
	allow(roles[viewer], k.db, &adminv1.AccessRule{Prefix: []byte(promisedPrefix), Read: true})
	for db := range database.Namespaces + 1 {
		allow(roles[analyst], db, &adminv1.AccessRule{Read: true})
		if db != k.db {
			allow(roles[stranger], db, &adminv1.AccessRule{Read: true, Write: true})
		}
	}
	s.cluster.StoreAccess()
	return s
}

func allow(role *adminv1.AccessRole, db database.Number, rule *adminv1.AccessRule) {
	if db == 0 {
		role.Rules = append(role.Rules, rule)
		return
	}
	role.Databases = append(role.Databases, &adminv1.DatabaseRules{Database: uint32(db), Rules: []*adminv1.AccessRule{rule}})
}

func (s promiseSite) as(user string) application { return s.kind.open(s, user) }

// certsFlag makes kvctl run as a user.
func (s promiseSite) certsFlag(user string) string {
	return "--certs=" + filepath.Join(s.certsDir, user)
}

func (s promiseSite) databaseFlag() string { return "--database=" + s.kind.db.String() }

// stringKey is a key with a string and a TTL.
type stringKey struct {
	promiseSite
	c *client.Client
}

func openStringKey(s promiseSite, user string) application { return newStringKey(s, user) }

func newStringKey(s promiseSite, user string) stringKey {
	identity, err := client.LoadCertificates(filepath.Join(s.certsDir, user))
	s.must(nil, err)
	opts := []client.Option{client.WithDialer(s.cluster.Dial), client.WithTransportCredentials(identity)}
	c, err := cmdenv.OpenDatabase(s.Context(), s.kind.db, s.cluster.Servers[0].Address(), opts)
	s.must(nil, err)
	s.Cleanup(func() { c.Close() })
	return stringKey{s, c}
}

func (k stringKey) put(value string) error {
	return errorOf(k.c.Put(k.Context(), promisedKey, []byte(value), client.WithTTL(time.Hour)))
}

func (k stringKey) get() (keyState, error) {
	item, err := k.c.Get(k.Context(), promisedKey)
	return keyState{string(item.Value), item.Expires.UnixMicro()}, err
}

func (k stringKey) remove() error { return errorOf(k.c.Delete(k.Context(), promisedKey)) }

func (k stringKey) removeRange() error {
	return errorOf(k.c.DeleteRange(k.Context(), client.Prefix(promisedPrefix), nil))
}

func (k stringKey) past() string {
	var values strings.Builder
	replay := k.c.Watch(k.Context(), client.Prefix(promisedPrefix), client.Since(time.Time{}), client.UntilNow(), collectionclient.WithPatches())
	for changes, err := range replay {
		if errors.Is(err, client.ErrCompacted) {
			break
		}
		k.must(nil, err)
		for _, e := range changes.Events {
			values.Write(e.Value)
		}
	}
	return values.String()
}

// ephemeralKey is a key that lives as long as its client.
type ephemeralKey struct {
	stringKey
	registration *client.Registration
}

func openEphemeralKey(s promiseSite, user string) application {
	return &ephemeralKey{stringKey: newStringKey(s, user)}
}

func (k *ephemeralKey) put(value string) (err error) {
	if k.registration != nil {
		return k.registration.Set(k.Context(), []byte(value))
	}
	k.registration, err = k.c.Register(k.Context(), promisedKey, []byte(value), time.Minute, client.WithoutRestore())
	return err
}

// hashField is a field of a hash that has a TTL, and is too large to be stored with its key.
type hashField struct{ stringKey }

func openHashField(s promiseSite, user string) application { return hashField{newStringKey(s, user)} }

func (k hashField) put(value string) error {
	fields := [][]byte{[]byte("field"), []byte(value)}
	for i := range 200 {
		fields = append(fields, []byte(strconv.Itoa(i)), []byte("other"))
	}
	set := collectionclient.Op(promisedKey, collection.NewCommand("hset", fields...))
	return errorOf(k.c.Txn().Then(set, client.OpExpire(promisedKey, time.Hour)).Commit(k.Context()))
}

func (k hashField) get() (keyState, error) {
	reply, item, err := collectionclient.Read(k.Context(), k.c, promisedKey, collection.NewCommand("hget", []byte("field")))
	if err == nil && reply.Kind != collection.KindBulk {
		err = client.ErrNotFound
	}
	return keyState{string(reply.Text), item.Expires.UnixMicro()}, err
}

func (k hashField) remove() error {
	return errorOf(collectionclient.Run(k.Context(), k.c, promisedKey, collection.NewCommand("hdel", []byte("field"))))
}

// etcdKey is a key with a lease in a namespace.
type etcdKey struct {
	promiseSite
	keys   pb.KVClient
	leases pb.LeaseClient
}

func openEtcdKey(s promiseSite, user string) application {
	conn, err := grpc.NewClient("passthrough:///"+etcdAddress, grpc.WithContextDialer(s.cluster.Dial),
		grpc.WithTransportCredentials(credentials.NewTLS(s.cluster.TLS(user, 0))), grpc.WithUnaryInterceptor(withClientErrors))
	s.must(nil, err)
	s.Cleanup(func() { conn.Close() })
	return etcdKey{s, pb.NewKVClient(conn), pb.NewLeaseClient(conn)}
}

// withClientErrors gives etcd's refusals the kinds of package client.
func withClientErrors(ctx context.Context, method string, req, res any, conn *grpc.ClientConn, call grpc.UnaryInvoker, opts ...grpc.CallOption) error {
	err := call(ctx, method, req, res, conn, opts...)
	switch {
	case status.Code(err) == codes.PermissionDenied:
		return fmt.Errorf("%w: %w", client.ErrDenied, err)
	case errors.Is(err, rpctypes.ErrGRPCNoSpace):
		return fmt.Errorf("%w: %w", client.ErrQuotaExceeded, err)
	}
	return err
}

func (k etcdKey) put(value string) error {
	lease, err := k.leases.LeaseGrant(k.Context(), &pb.LeaseGrantRequest{TTL: 3600})
	if err != nil {
		return err
	}
	return errorOf(k.keys.Put(k.Context(), &pb.PutRequest{Key: []byte(promisedKey), Value: []byte(value), Lease: lease.ID}))
}

func (k etcdKey) get() (keyState, error) { return k.getAt(0) }

func (k etcdKey) getAt(revision int64) (keyState, error) {
	res, err := k.keys.Range(k.Context(), &pb.RangeRequest{Key: []byte(promisedKey), Revision: revision})
	if err != nil {
		return keyState{}, err
	}
	if len(res.Kvs) == 0 {
		return keyState{}, client.ErrNotFound
	}
	return keyState{string(res.Kvs[0].Value), res.Kvs[0].Lease}, nil
}

func (k etcdKey) remove() error {
	return errorOf(k.keys.DeleteRange(k.Context(), &pb.DeleteRangeRequest{Key: []byte(promisedKey)}))
}

func (k etcdKey) removeRange() error {
	prefix := []byte(promisedPrefix)
	return errorOf(k.keys.DeleteRange(k.Context(), &pb.DeleteRangeRequest{Key: prefix, RangeEnd: database.PrefixEnd(prefix)}))
}

func (k etcdKey) past() string {
	now, err := k.keys.Range(k.Context(), &pb.RangeRequest{Key: []byte(promisedKey)})
	k.must(nil, err)
	var values strings.Builder
	for revision := now.Header.Revision; revision > 0; revision-- {
		state, err := k.getAt(revision)
		if errors.Is(err, rpctypes.ErrGRPCCompacted) {
			break
		}
		if !errors.Is(err, client.ErrNotFound) {
			k.must(nil, err)
		}
		values.WriteString(state.value)
	}
	return values.String()
}
