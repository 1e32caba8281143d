package refusals

import (
	"context"
	"crypto/tls"
	"errors"
	"net"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"
	"google.golang.org/grpc/credentials"

	adminv1 "github.com/ringfort/ringfort/api/admin/v1"
	"github.com/ringfort/ringfort/client"
	"github.com/ringfort/ringfort/cluster/backup/locations"
	"github.com/ringfort/ringfort/internal/bounded"
	"github.com/ringfort/ringfort/internal/clock"
	"github.com/ringfort/ringfort/internal/database"
	"github.com/ringfort/ringfort/internal/kverr"
	"github.com/ringfort/ringfort/internal/testing/quotafs"
	_ "github.com/ringfort/ringfort/internal/testing/racebubble"
	"github.com/ringfort/ringfort/node/backup/backupjob"
	"github.com/ringfort/ringfort/node/config"
	"github.com/ringfort/ringfort/node/nodetest"
	"github.com/ringfort/ringfort/tests/sites"
)

// The phases of a row. A refusal outlasts every TTL and every call of the columns.
const (
	beforeRefusal = 2 * time.Second
	refusalLasts  = 30 * time.Second
	recovery      = 20 * time.Second
	ttl           = 6 * time.Second
	callTimeout   = 5 * time.Second
)

const (
	app = "app" // the user of all columns, which has its keys under prefix

	prefix           = "app/"
	scheduleLocation = "/schedule"
)

var (
	appRules = []*adminv1.AccessRule{{Prefix: []byte(prefix), Read: true, Write: true}}
	appRole  = &adminv1.AccessRole{Name: app, Rules: appRules, Databases: []*adminv1.DatabaseRules{{Database: uint32(database.Namespaces), Rules: appRules}}}
)

// world is the cluster of one row. Columns that use a single node use n1.
type world struct {
	*nodetest.Cluster
	t     *testing.T
	disks []*quotafs.FS
	mount sites.Mount // of scheduleLocation

	refusing, recovered chan struct{}
}

func newWorld(t *testing.T, r reason) *world {
	w := &world{t: t, refusing: make(chan struct{}), recovered: make(chan struct{})}
	w.mount.Location = new(nodetest.Bucket)
	options := nodetest.Options{
		Nodes: max(r.nodes, 1), Shards: 1, Tune: r.tune, Backups: w.locations(),
		Configure: func(i int, c *config.Config) {
			nodetest.WithAdmin(i, c)
			c.RedisListen, c.HTTPListen = c.Name+".test:6379", c.Name+".test:443"
			c.EtcdListen = c.Name + ".test:2379"
		},
		WrapDisk: func(_ int, disk vfs.FS) vfs.FS {
			limited, err := quotafs.New(disk, "/data", 300<<20)
			w.must(err)
			w.disks = append(w.disks, limited)
			return limited
		},
	}
	w.Cluster = nodetest.StartSecure(t, options, appRole)
	return w
}

func (w *world) locations() func(int) backupjob.Environment {
	other := new(nodetest.Bucket)
	return func(int) backupjob.Environment {
		return backupjob.Environment{Open: func(location string) (locations.Storage, error) {
			if location == scheduleLocation {
				return &w.mount, nil
			}
			return other, nil
		}}
	}
}

// must does not end the test, because the columns run in goroutines of their own.
func (w *world) must(err error) {
	w.t.Helper()
	if err != nil {
		w.t.Error(err)
	}
}

func errorOf[T any](_ T, err error) error { return err }

// call returns the context of one request.
func (w *world) call() context.Context {
	ctx, cancel := context.WithTimeout(w.t.Context(), callTimeout)
	w.t.Cleanup(cancel)
	return ctx
}

func (w *world) client(user string) *client.Client {
	settings := w.TLS(user, 0)
	settings.ServerName = ""
	kv, err := client.Open(w.t.Context(), w.Servers[0].Address(),
		client.WithDialer(w.Dial), client.WithClock(clock.NewVirtual()), client.WithTransportCredentials(credentials.NewTLS(settings)))
	w.must(err)
	w.t.Cleanup(func() { _ = kv.Close() }) // the cluster may refuse its last requests
	return kv
}

func (w *world) dialAsApp(ctx context.Context, address string) (net.Conn, error) {
	raw, err := w.Dial(ctx, address)
	if err != nil {
		return nil, err
	}
	return tls.Client(raw, w.TLS(app, 0)), nil
}

func (w *world) http(method, url string, header http.Header) (status int, body string) {
	dial := func(ctx context.Context, _, address string) (net.Conn, error) { return w.dialAsApp(ctx, address) }
	request, err := http.NewRequestWithContext(w.t.Context(), method, url, nil)
	w.must(err)
	request.Header = header
	response, err := (&http.Transport{DialTLSContext: dial, DisableKeepAlives: true}).RoundTrip(request)
	if err != nil {
		return 0, err.Error()
	}
	defer response.Body.Close()
	raw, err := bounded.ReadAll(response.Body, 1<<20)
	w.must(err)
	return response.StatusCode, strings.TrimSpace(string(raw))
}

// nameOf returns the word for an error in the table.
func nameOf(err error) string {
	for _, known := range []struct {
		name  string
		kinds []error
	}{
		{"quota", []error{client.ErrQuotaExceeded, kverr.ErrQuotaExceeded}},
		{"no space", []error{client.ErrNoSpace, kverr.NoSpace}},
		{"denied", []error{client.ErrDenied, kverr.Denied}},
		{"not primary", []error{client.ErrWrongCluster, kverr.WrongCluster}},
		{"invalid", []error{kverr.Invalid}},
		{"conflict", []error{kverr.Conflict}},
		{"overloaded", []error{client.ErrOverloaded, kverr.Overloaded}},
		{"unavailable", []error{client.ErrUnavailable, kverr.Unavailable, client.ErrTimeout, kverr.Deadline, context.DeadlineExceeded}},
	} {
		for _, kind := range known.kinds {
			if errors.Is(err, kind) {
				return known.name
			}
		}
	}
	return err.Error()
}

// cannotBegin is the outcome of a column whose first request has failed.
func cannotBegin(err error) string { return "cannot begin: " + nameOf(err) }
