package redisports

import (
	"testing"
	"testing/synctest"

	"google.golang.org/grpc/credentials"

	adminv1 "github.com/ringfort/ringfort/api/admin/v1"
	kvv1 "github.com/ringfort/ringfort/api/kv/v1"
	"github.com/ringfort/ringfort/client"
	"github.com/ringfort/ringfort/cluster/collectionclient"
	"github.com/ringfort/ringfort/internal/clock"
	"github.com/ringfort/ringfort/internal/collection"
	"github.com/ringfort/ringfort/node/nodetest"
)

func TestOnlyItsReadersSeeTheSourceOfARename(t *testing.T) {
	const source, destination = "b/{t}payroll", "a/{t}x"
	options := withPorts(nodetest.Options{Nodes: 1, Shards: 1})
	reader := &adminv1.AccessRole{Name: "reader", Rules: []*adminv1.AccessRule{{Prefix: []byte("a/"), Read: true}}}
	synctest.Test(t, func(t *testing.T) {
		c := &cluster{Cluster: nodetest.StartSecure(t, options, reader), t: t}
		root := c.withCertificate(nodetest.Root, plainPort, 0)
		for _, row := range []struct{ user, sees string }{{"reader", ""}, {nodetest.Root, source}} {
			check := func(service string, value []byte) {
				if got, _ := collection.CutRename(value); got == nil || string(got) != row.sees {
					t.Errorf("through %s, %s sees the change %q, want a rename from %q", service, row.user, value, row.sees)
				}
			}
			kv, err := client.Open(t.Context(), c.Servers[0].Address(),
				client.WithDialer(c.Dial), client.WithClock(clock.NewVirtual()), client.WithTransportCredentials(credentials.NewTLS(c.TLS(row.user, 0))))
			if err != nil {
				t.Fatal(err)
			}
			defer kv.Close()
			var version uint64
			for changes, err := range kv.Watch(t.Context(), client.Key(destination), collectionclient.WithPatches()) {
				if err != nil {
					t.Fatal(err)
				}
				if len(changes.Events) > 0 {
					check("Watches.Stream", changes.Events[0].Value)
					version = changes.Version
					break
				}
				root.do("HSET " + source + " f v")
				root.do("RENAME " + source + " " + destination)
			}

			stream, err := kvv1.NewKVClient(c.ConnAs(row.user, 0)).Watch(t.Context(), &kvv1.WatchRequest{
				Shard: 2, Slots: &kvv1.Arc{To: 16384}, From: []byte("a/"), To: []byte("a0"), AfterVersion: version - 1, AnyType: true, Patches: true,
			})
			var frame *kvv1.WatchFrame
			for err == nil && len(frame.GetSets()) == 0 {
				frame, err = stream.Recv()
			}
			if err != nil {
				t.Fatal(err)
			}
			check("KV.Watch", frame.Sets[0].Changes[0].Value)
		}
	})
}
