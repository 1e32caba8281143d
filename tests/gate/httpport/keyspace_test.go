package httpport

import (
	"cmp"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/metadata"
	reflectionv1 "google.golang.org/grpc/reflection/grpc_reflection_v1"
	"google.golang.org/grpc/status"

	adminv1 "github.com/ringfort/ringfort/api/admin/v1"
	kvv1 "github.com/ringfort/ringfort/api/kv/v1"
	"github.com/ringfort/ringfort/internal/database"
	"github.com/ringfort/ringfort/node/config"
	"github.com/ringfort/ringfort/node/nodetest"
)

// defaultLimit is what a generated client receives at most.
var defaultLimit = grpc.MaxCallRecvMsgSize(4 << 20)

// generated is a client that knows one node and no shards.
type generated struct {
	t *testing.T
	kvv1.KVClient
	keyspace kvv1.KeyspaceClient
}

func newGenerated(t *testing.T, conn *grpc.ClientConn) generated {
	t.Cleanup(func() { _ = conn.Close() })
	return generated{t, kvv1.NewKVClient(conn), kvv1.NewKeyspaceClient(conn)}
}

// withGRPC runs a test against nodes that have no other port.
func withGRPC(t *testing.T, o nodetest.Options, test func(*testing.T, *nodetest.Cluster, generated)) {
	synctest.Test(t, func(t *testing.T) {
		c := nodetest.Start(t, o)
		test(t, c, newGenerated(t, c.Conn(0)))
	})
}

// receiveAll returns the messages of a call, and its error unless it has ended well.
func receiveAll[T any](stream grpc.ServerStreamingClient[T], err error) (all []*T, _ error) {
	for err == nil {
		var message *T
		if message, err = stream.Recv(); err == nil {
			all = append(all, message)
		}
	}
	if errors.Is(err, io.EOF) {
		return all, nil
	}
	return all, err
}

func (g generated) must(err error) {
	g.t.Helper()
	if err != nil {
		g.t.Fatal(err)
	}
}

func (g generated) put(key, value string) {
	g.t.Helper()
	_, err := g.Put(g.t.Context(), &kvv1.PutRequest{Key: []byte(key), Value: []byte(value)})
	g.must(err)
}

// putAll writes keys in one transaction.
func (g generated) putAll(keys []string, value string) {
	g.t.Helper()
	txn := &kvv1.Txn{CrossSlot: true}
	for _, key := range keys {
		txn.Then = append(txn.Then, &kvv1.Leaf{Kind: kvv1.OperationKind_OPERATION_KIND_PUT, Key: []byte(key), Value: []byte(value)})
	}
	_, err := g.Txn(g.t.Context(), &kvv1.TxnRequest{Txn: txn})
	g.must(err)
}

func (g generated) scan(r *kvv1.KeyspaceScanRequest) []*kvv1.KeyspacePage {
	g.t.Helper()
	pages, err := receiveAll(g.keyspace.Scan(g.t.Context(), r, defaultLimit))
	g.must(err)
	return pages
}

// watch returns a stream whose first event has arrived.
func (g generated) watch(r *kvv1.KeyspaceWatchRequest) (_ kvv1.Keyspace_WatchClient, position string) {
	g.t.Helper()
	stream, err := g.keyspace.Watch(g.t.Context(), r, defaultLimit)
	g.must(err)
	first, err := stream.Recv()
	g.must(err)
	if first.Position == "" || len(first.Changes) > 0 {
		g.t.Fatalf("the watch begins with %v", first)
	}
	return stream, first.Position
}

func (g generated) replay(r *kvv1.KeyspaceWatchRequest) (changed []*kvv1.KeyspaceEvent) {
	g.t.Helper()
	r.UntilNow = true
	events, err := receiveAll(g.keyspace.Watch(g.t.Context(), r, defaultLimit))
	g.must(err)
	return slices.DeleteFunc(events, func(e *kvv1.KeyspaceEvent) bool { return len(e.Changes) == 0 })
}

func keysIn(pages []*kvv1.KeyspacePage) (keys []string) {
	for _, page := range pages {
		for _, item := range page.Items {
			keys = append(keys, string(item.Key))
		}
	}
	return keys
}

func numbered(format string, n int) (keys []string) {
	for i := range n {
		keys = append(keys, fmt.Sprintf(format, i))
	}
	return keys
}

func wantStatus(t *testing.T, err error, code codes.Code, words string) {
	t.Helper()
	if status.Code(err) != code || !strings.Contains(status.Convert(err).Message(), words) {
		t.Errorf("got %v, want %v with %q", err, code, words)
	}
}

func TestKeyspaceScansAllShardsThroughAnyNode(t *testing.T) {
	withGRPC(t, nodetest.Options{Nodes: 5, Shards: 5}, func(t *testing.T, c *nodetest.Cluster, g generated) {
		keys := numbered("p/%04d", 2100)
		g.putAll(append([]string{"o", "p/dir/a", "p/dir/b"}, keys...), "v")
		all := &kvv1.KeyspaceScanRequest{Prefix: []byte("p/"), To: []byte("p/d")}
		pages := g.scan(all)
		if !slices.Equal(keysIn(pages), keys) || len(pages) != 3 || pages[2].Cursor != "" || pages[0].Position == "" || pages[1].Position != "" {
			t.Fatalf("got %d keys in %d pages", len(keysIn(pages)), len(pages))
		}

		other := newGenerated(t, c.Conn(4))
		all.Limit = 1001
		first := g.scan(all)
		g.put("p/2099a", "later")
		all.Cursor, all.Limit = first[len(first)-1].Cursor, 0
		if got := keysIn(append(first, other.scan(all)...)); !slices.Equal(got, keys) || len(keysIn(first)) != 1001 {
			t.Errorf("a consistent scan that was resumed on another node has %d keys", len(got))
		}
		if events := other.replay(&kvv1.KeyspaceWatchRequest{Prefix: []byte("p/"), Position: pages[0].Position}); len(events) != 1 {
			t.Errorf("a watch from the position of the scan has %v", events)
		}

		children := g.scan(&kvv1.KeyspaceScanRequest{Prefix: []byte("p/"), Separator: []byte("/"), Reverse: true, Limit: 2, KeysOnly: true})[0].Items
		if string(children[0].Key) != "p/dir/" || !children[0].IsPrefix || string(children[1].Key) != "p/2099a" || children[1].Value != nil {
			t.Errorf("the listing has %v", children)
		}
		if none := g.scan(&kvv1.KeyspaceScanRequest{Prefix: []byte("z")}); len(none) != 1 || none[0].Position == "" {
			t.Errorf("an empty scan has %v", none)
		}
	})
}

func TestKeyspaceShowsDatabasesCollectionsAndExpirations(t *testing.T) {
	withGRPC(t, nodetest.Options{Nodes: 1}, func(t *testing.T, c *nodetest.Cluster, g generated) {
		_, start := g.watch(&kvv1.KeyspaceWatchRequest{})
		third := metadata.AppendToOutgoingContext(t.Context(), database.Header, "3")
		_, err := g.Put(third, &kvv1.PutRequest{Key: []byte("third")})
		g.must(err)
		_, err = g.Put(t.Context(), &kvv1.PutRequest{Key: []byte("brief"), Expiry: kvv1.Expiry_EXPIRY_AFTER, TtlUs: 1000})
		g.must(err)
		c.RunCommand(t, "hash", "hset field value")
		time.Sleep(5 * time.Second)

		pages, err := receiveAll(g.keyspace.Scan(third, &kvv1.KeyspaceScanRequest{}))
		if err != nil || !slices.Equal(keysIn(pages), []string{"third"}) {
			t.Errorf("database 3 has %v, %v", pages, err)
		}
		_, err = receiveAll(g.keyspace.Scan(t.Context(), &kvv1.KeyspaceScanRequest{}))
		wantStatus(t, err, codes.FailedPrecondition, "any_type")
		items := g.scan(&kvv1.KeyspaceScanRequest{AnyType: true})[0].Items
		if len(items) != 1 || items[0].Collection.GetType() != kvv1.CollectionType_COLLECTION_TYPE_HASH {
			t.Errorf("database 0 has %v", items)
		}

		var got []string
		kinds := []kvv1.ChangeKind{kvv1.ChangeKind_CHANGE_KIND_EXPIRE, kvv1.ChangeKind_CHANGE_KIND_COLLECTION}
		for _, event := range g.replay(&kvv1.KeyspaceWatchRequest{Position: start, Kinds: kinds}) {
			change := event.Changes[0]
			got = append(got, fmt.Sprintf("%s %v %d", change.Key, change.Kind, change.CollectionType))
		}
		if slices.Sort(got); !slices.Equal(got, []string{"brief CHANGE_KIND_EXPIRE 0", "hash CHANGE_KIND_COLLECTION 1"}) {
			t.Errorf("the watch has %q", got)
		}
	})
}

func TestKS1_NoMessageExceedsTheDefaultLimit(t *testing.T) {
	o := nodetest.Options{Nodes: 1, Shards: 1, Configure: func(_ int, c *config.Config) { c.MaxValueBytes = 8 << 20 }}
	withGRPC(t, o, func(t *testing.T, c *nodetest.Cluster, g generated) {
		_, start := g.watch(&kvv1.KeyspaceWatchRequest{})
		g.put("a", strings.Repeat("x", 200_000))
		g.put("b", strings.Repeat("x", 4_160_000)) // it fits alone, but not after the first

		if keys := keysIn(g.scan(&kvv1.KeyspaceScanRequest{})); !slices.Equal(keys, []string{"a", "b"}) {
			t.Errorf("Keyspace.Scan has %q", keys)
		}
		shard, slots := uint64(shardOf(c, "a")), &kvv1.Arc{To: 16384}
		pages, err := receiveAll(g.Scan(t.Context(), &kvv1.ScanRequest{Shard: shard, Slots: slots, Order: kvv1.ScanOrder_SCAN_ORDER_KEY}, defaultLimit))
		if err != nil || len(pages) != 2 || string(pages[0].Last) != "a" || pages[0].Done || string(pages[1].Items[0].Key) != "b" || !pages[1].Done {
			t.Fatalf("KV.Scan has %d pages, %v", len(pages), err)
		}

		before := pages[0].Items[0].Version - 1
		frames, err := g.Watch(t.Context(), &kvv1.WatchRequest{Shard: shard, Slots: slots, From: []byte("a"), AfterVersion: before}, defaultLimit)
		g.must(err)
		for sets := 0; sets < 2; {
			frame, err := frames.Recv()
			g.must(err)
			sets += len(frame.Sets)
		}
		conn := c.Conn(0)
		defer conn.Close()
		shared, err := kvv1.NewWatchesClient(conn).Stream(t.Context(), defaultLimit)
		g.must(err)
		create := &kvv1.WatchCreate{Id: 1, Ranges: []*kvv1.WatchRange{{}}, Arcs: []*kvv1.WatchArc{{Slots: slots, AfterVersion: before}}}
		g.must(shared.Send(&kvv1.WatchCommands{Creates: []*kvv1.WatchCreate{create}}))
		for events := 0; events < 3; { // the start and two sets
			frame, err := shared.Recv()
			g.must(err)
			events += len(frame.Events)
		}

		g.putAll(numbered("{t}%d", 7), strings.Repeat("x", 1<<20))
		var shapes []string
		for _, e := range g.replay(&kvv1.KeyspaceWatchRequest{Prefix: []byte("{t}"), Position: start}) {
			resumed := g.replay(&kvv1.KeyspaceWatchRequest{Prefix: []byte("{t}"), Position: e.Position})
			shapes = append(shapes, fmt.Sprint(len(e.Changes), e.Fragment, len(resumed)))
		}
		if want := []string{"3 true 3", "3 true 3", "1 false 0"}; !slices.Equal(shapes, want) { // KS2
			t.Errorf("the changes, the fragment flag and the events after the position are %q, want %q", shapes, want)
		}

		txn := &kvv1.Txn{Then: []*kvv1.Leaf{{Kind: kvv1.OperationKind_OPERATION_KIND_ADD, Key: []byte("{t}n"), Delta: 1}}}
		for _, key := range numbered("{t}%d", 5) {
			txn.Then = append(txn.Then, &kvv1.Leaf{Kind: kvv1.OperationKind_OPERATION_KIND_GET, Key: []byte(key)})
		}
		limited, err := g.Txn(t.Context(), &kvv1.TxnRequest{Txn: txn, MaxResponseBytes: 4 << 20}, defaultLimit)
		g.must(err)
		whole, err := g.Txn(t.Context(), &kvv1.TxnRequest{Txn: txn}) // as for a released program with a higher limit
		g.must(err)
		if !limited.DetailDropped || len(whole.Leaves) != 6 || whole.Leaves[0].Counter != 2 {
			t.Errorf("the limited response is %v, and the other has %d results", limited, len(whole.Leaves))
		}
	})
}

func TestGRPCErrorsNameTheField(t *testing.T) {
	withGRPC(t, nodetest.Options{Nodes: 1}, func(t *testing.T, _ *nodetest.Cluster, g generated) {
		ctx, k := t.Context(), []byte("k")
		for words, r := range map[string]*kvv1.PutRequest{
			"set expiry to EXPIRY_AFTER":         {Key: k, TtlUs: 5e6},
			"EXPIRY_AFTER needs ttl_us":          {Key: k, Expiry: kvv1.Expiry_EXPIRY_AFTER},
			"ttl_us is 4000000000000000":         {Key: k, Expiry: kvv1.Expiry_EXPIRY_AFTER, TtlUs: 4e15},
			"set condition to CONDITION_VERSION": {Key: k, IfVersion: 5},
			"needs if_version":                   {Key: k, Condition: kvv1.Condition_CONDITION_VERSION},
		} {
			_, err := g.Put(ctx, r)
			wantStatus(t, err, codes.InvalidArgument, words)
		}
		get := &kvv1.Leaf{Kind: kvv1.OperationKind_OPERATION_KIND_GET, Key: k}
		for words, txn := range map[string]*kvv1.Txn{
			"txn.then[1]: kind is not set":     {Then: []*kvv1.Leaf{get, {Key: k}}},
			"txn.otherwise[0]: ttl_us is set":  {Otherwise: []*kvv1.Leaf{{Kind: kvv1.OperationKind_OPERATION_KIND_PUT, Key: k, TtlUs: 1}}},
			"txn.compares[0]: kind is not set": {Compares: []*kvv1.Compare{{Key: k}}},
			"txn.compares[0]: version is set":  {Compares: []*kvv1.Compare{{Kind: kvv1.CompareKind_COMPARE_KIND_PRESENT, Key: k, Version: 1}}},
		} {
			_, err := g.Txn(ctx, &kvv1.TxnRequest{Txn: txn})
			wantStatus(t, err, codes.InvalidArgument, words)
		}
		for words, r := range map[string]*kvv1.KeyspaceScanRequest{
			"cursor":     {Cursor: "null"},
			"separator":  {Separator: k, From: k},
			"max_age_us": {Level: kvv1.ReadLevel_READ_LEVEL_BOUNDED_STALE},
			"omit one":   {Consistent: true, Level: kvv1.ReadLevel_READ_LEVEL_ANY},
		} {
			_, err := receiveAll(g.keyspace.Scan(ctx, r))
			wantStatus(t, err, codes.InvalidArgument, words)
		}
		ofOneSlot := g.scan(&kvv1.KeyspaceScanRequest{Prefix: []byte("{tag}")})[0].Position
		for words, r := range map[string]*kvv1.KeyspaceWatchRequest{
			"key is empty":     {Key: []byte{}},
			"of the same keys": {Position: ofOneSlot},
			"position":         {Position: "null"},
			"key cannot":       {Key: k, Prefix: k},
			"until_now":        {UntilNow: true},
			"since_us":         {SinceUs: uint64(time.Now().UnixMilli())},
			"kinds":            {Kinds: []kvv1.ChangeKind{0}},
		} {
			_, err := receiveAll(g.keyspace.Watch(ctx, r))
			wantStatus(t, err, codes.InvalidArgument, words)
		}
		_, err := receiveAll(g.Scan(ctx, &kvv1.ScanRequest{From: k}))
		wantStatus(t, err, codes.InvalidArgument, "kv.v1.Keyspace")
		_, err = receiveAll(g.Watch(ctx, &kvv1.WatchRequest{From: k}))
		wantStatus(t, err, codes.InvalidArgument, "kv.v1.Keyspace")
	})
}

func listServices(t *testing.T, conn *grpc.ClientConn) (string, error) {
	stream, err := reflectionv1.NewServerReflectionClient(conn).ServerReflectionInfo(t.Context())
	if err != nil {
		return "", err
	}
	// If the call was refused, Recv says why.
	_ = stream.Send(&reflectionv1.ServerReflectionRequest{MessageRequest: &reflectionv1.ServerReflectionRequest_ListServices{}})
	response, err := stream.Recv()
	return response.String(), cmp.Or(err, stream.CloseSend())
}

func TestKeyspaceAndReflectionFollowThePermissions(t *testing.T) {
	withSecureCluster(t, func(t *testing.T, c *cluster) {
		root := newGenerated(t, c.Conn(0))
		_, start := root.watch(&kvv1.KeyspaceWatchRequest{})
		root.putAll([]string{"a/k", "b/k"}, "v")
		user := func(name string) *adminv1.AccessUser { return c.Access.Users[slices.Index(users, name)] }
		user("both").Disabled = true
		c.StoreAccess()
		for _, tc := range []struct {
			user, prefix     string
			keys, reflection codes.Code
		}{
			{"reader", "a/", codes.OK, codes.OK},
			{"reader", "", codes.PermissionDenied, codes.OK},
			{"writer", "a/", codes.PermissionDenied, codes.OK},
			{"other", "a/", codes.PermissionDenied, codes.OK},
			{"both", "a/", codes.PermissionDenied, codes.PermissionDenied},
			{"", "a/", codes.Unauthenticated, codes.Unauthenticated},
		} {
			conn := c.ConnAs(tc.user, 1)
			keyspace, prefix := kvv1.NewKeyspaceClient(conn), []byte(tc.prefix)
			pages, scanErr := receiveAll(keyspace.Scan(t.Context(), &kvv1.KeyspaceScanRequest{Prefix: prefix}))
			events, watchErr := receiveAll(keyspace.Watch(t.Context(), &kvv1.KeyspaceWatchRequest{Prefix: prefix, Position: start, UntilNow: true}))
			allowed := tc.keys == codes.OK
			if status.Code(scanErr) != tc.keys || status.Code(watchErr) != tc.keys || (len(pages) > 0) != allowed || (len(events) > 0) != allowed {
				t.Errorf("%+v: the scan has %v, %v, and the watch has %v, %v", tc, pages, scanErr, events, watchErr)
			}
			if services, err := listServices(t, conn); status.Code(err) != tc.reflection || strings.Contains(services, "kv.v1.Keyspace") != (err == nil) {
				t.Errorf("%+v: reflection has %s, %v", tc, services, err)
			}
		}

		stream, _ := newGenerated(t, c.ConnAs("reader", 1)).watch(&kvv1.KeyspaceWatchRequest{Prefix: []byte("a/")})
		user("reader").Roles = nil
		c.StoreAccess()
		root.put("a/late", "v")
		events, err := receiveAll(stream, nil)
		if status.Code(err) != codes.PermissionDenied || strings.Contains(fmt.Sprint(events), "a/late") {
			t.Errorf("after a revocation, the watch has %v, %v", events, err)
		}
	})
}

func TestRR4_AKeyspaceClientThatStopsReadingLosesItsCallAndItsMemory(t *testing.T) {
	withGRPC(t, nodetest.Options{Nodes: 1, Shards: 1, Configure: nodetest.WithAdmin}, func(t *testing.T, c *nodetest.Cluster, g generated) {
		keys := numbered("k%02d", 24)
		for _, key := range keys {
			g.put(key, strings.Repeat("x", 1<<20))
		}
		stream, err := g.keyspace.Scan(t.Context(), &kvv1.KeyspaceScanRequest{})
		g.must(err)
		time.Sleep(time.Minute)
		pages, err := receiveAll(stream, nil)
		wantStatus(t, err, codes.Unavailable, "resume from the last cursor")
		rest := g.scan(&kvv1.KeyspaceScanRequest{Cursor: pages[len(pages)-1].Cursor})
		if got := keysIn(append(pages, rest...)); !slices.Equal(got, keys) {
			t.Errorf("the resumed scan has %q", got)
		}
		synctest.Wait()
		series, _ := c.Scrape(t, 0)
		if held, found := series["ringfort_kv_held_bytes"]; held != 0 || !found {
			t.Errorf("%v bytes of client memory are still in use", held)
		}
	})
}

func TestAStoppingNodeEndsKeyspaceWatchesAtOnce(t *testing.T) {
	withGRPC(t, nodetest.Options{}, func(t *testing.T, c *nodetest.Cluster, g generated) {
		stream, _ := g.watch(&kvv1.KeyspaceWatchRequest{})
		nodetest.StopNodes(t, c.Servers[0])
		_, err := receiveAll(stream, nil)
		wantStatus(t, err, codes.Unavailable, "stopping")
	})
}
