package clients

import (
	"errors"
	"iter"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"google.golang.org/grpc"

	kvv1 "github.com/ringfort/ringfort/api/kv/v1"
	"github.com/ringfort/ringfort/client"
	"github.com/ringfort/ringfort/internal/database"
	"github.com/ringfort/ringfort/node/nodetest"
	"github.com/ringfort/ringfort/raftstore/state"
)

// aliasKey is a valid key in every database, and also the stored form of the key k of database 1.
var aliasKey = string(database.Number(1).Store([]byte("k")))

// databaseClient fails its test after any error.
type databaseClient struct {
	*client.Client
	t *testing.T
}

func openDatabase(t *testing.T, c *nodetest.Cluster, db database.Number, opts ...client.Option) databaseClient {
	if db != 0 { // a client of database 0 is like a released one
		opts = append(opts, client.WithDialOptions(grpc.WithPerRPCCredentials(database.Selection(db))))
	}
	kv, err := client.Open(t.Context(), c.Servers[0].Address(), append(opts, client.WithDialer(c.Dial))...)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { kv.Close() })
	return databaseClient{kv, t}
}

func (d databaseClient) must(_ any, err error) {
	d.t.Helper()
	if err != nil {
		d.t.Fatal(err)
	}
}

func (d databaseClient) wantKeys(value string, want ...string) {
	d.t.Helper()
	for _, opts := range [][]client.ScanOption{nil, {client.BySlot()}, {client.Reverse()}} {
		var got []string
		for item, err := range d.Scan(d.t.Context(), client.All(), opts...) {
			if d.must(item, err); string(item.Value) != value {
				d.t.Errorf("%.40q has the value %q, want %q", item.Key, item.Value, value)
			}
			got = append(got, item.Key)
		}
		if slices.Sort(got); !slices.Equal(got, want) {
			d.t.Errorf("scanned %.40q, want %.40q", got, want)
		}
	}
}

func TestDB3_ClientsSeeOnlyTheirDatabase(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, ctx := nodetest.Start(t, nodetest.Options{Logger: nodetest.Logger(), Shards: 1}), t.Context()
		keys := []string{"k", aliasKey, aliasKey + strings.Repeat("x", state.MaxKeyBytes-len(aliasKey)), "\xff"}
		var clients []databaseClient
		var watches []func() (client.Changes, error, bool)
		for db := range database.Number(3) {
			kv := openDatabase(t, c, db)
			next, stop := iter.Pull2(kv.Watch(ctx, client.All(), client.WithProgress()))
			defer stop()
			next()
			clients, watches = append(clients, kv), append(watches, next)
		}
		for _, key := range keys {
			for db, kv := range clients {
				kv.must(kv.Put(ctx, key, []byte(database.Number(db).String()), client.IfAbsent(), client.WithTTL(time.Hour)))
			}
		}
		for db, kv := range clients {
			value := database.Number(db).String()
			for seen, began := 0, time.Now(); seen < len(keys); {
				changes, err, _ := watches[db]()
				if kv.must(changes, err); time.Since(began) > time.Minute {
					t.Fatalf("the watch of database %d has only %d changes", db, seen)
				}
				for _, e := range changes.Events {
					if e.Key != keys[seen] || string(e.Value) != value {
						t.Fatalf("the watch of database %d delivered %.40q = %s", db, e.Key, e.Value)
					}
					seen++
				}
			}
			for node := range c.Servers { // two of them forward the call
				conn := c.Conn(node)
				got, err := kvv1.NewKVClient(conn).Get(ctx, &kvv1.GetRequest{Key: []byte(aliasKey)}, grpc.PerRPCCredentials(database.Selection(db)))
				if conn.Close(); string(got.GetValue()) != value {
					t.Errorf("database %d through node %d: %v, %v", db, node, got, err)
				}
			}
			kv.wantKeys(value, keys...)
		}
		for _, s := range c.Servers {
			nodetest.Restart(t, s)
		}
		for _, kv := range clients[:2] {
			kv.must(kv.DeleteRange(ctx, client.All(), nil))
		}
		all := openDatabase(t, c, database.All)
		for i := range keys {
			keys[i] = string(database.Number(2).Store([]byte(keys[i])))
			all.must(all.Put(ctx, keys[i], []byte("restored"), client.IfPresent()))
		}
		if _, err := all.Put(ctx, database.Marker+"x", nil); !errors.Is(err, client.ErrInvalid) {
			t.Errorf("a key of no database: %v", err)
		}
		all.wantKeys("restored", keys...)
	})
}

func TestDB3_TranslatedKeysAreNeverCachedStaleAndCanBeEphemeral(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, ctx := nodetest.Start(t, nodetest.Options{Logger: nodetest.Logger(), Nodes: 1}), t.Context()
		for db := range database.Number(2) {
			writer, reader := openDatabase(t, c, db), openDatabase(t, c, db, client.WithCache(1<<20), client.WithLeases("~"))
			writer.must(writer.Register(ctx, aliasKey+"e", nil, 5*time.Second))
			registered, _ := writer.Get(ctx, aliasKey+"e")
			for _, value := range []string{"old", "new"} {
				writer.must(writer.Put(ctx, aliasKey, []byte(value)))
				for range 100 {
					if item, err := reader.Get(ctx, aliasKey); string(item.Value) != value {
						t.Fatalf("database %d: read %q instead of %q: %v", db, item.Value, value, err)
					}
					time.Sleep(100 * time.Millisecond)
				}
			}
			if item, err := writer.Get(ctx, aliasKey+"e"); err != nil || item.Version != registered.Version {
				t.Errorf("database %d: the ephemeral key has become %+v, %v", db, item, err)
			}
		}
	})
}
