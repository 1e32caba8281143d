package clients

import (
	"errors"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/ringfort/ringfort/client"
	"github.com/ringfort/ringfort/client/mirror"
	"github.com/ringfort/ringfort/cluster/collectionclient"
	"github.com/ringfort/ringfort/internal/collection"
	"github.com/ringfort/ringfort/node/nodetest"
)

func TestScansDoNotVisitElements(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := nodetest.Start(t, nodetest.Options{Nodes: 1})
		kv := openDatabase(t, c, 0)
		c.RunCommand(t, "list", "rpush"+strings.Repeat(" job", 5000))
		kv.must(kv.Put(t.Context(), "text", []byte("v")))
		for _, opts := range [][]client.ScanOption{nil, {client.KeysOnly()}, {client.Reverse()}, {client.BySlot()}, {client.BySlot(), client.Reverse(), client.KeysOnly()}} {
			var report client.ScanReport
			for item, err := range kv.Scan(t.Context(), client.All(), append(opts, client.AnyType(), client.WithReport(&report))...) {
				kv.must(item, err)
				if got := item.Collection; (got != nil) != (item.Key == "list") || got != nil && *got != (client.Collection{Type: "list", Elements: 5000}) {
					t.Errorf("%s has the collection %v", item.Key, got)
				}
			}
			if report.Items != 2 || report.Seeks+report.Examined > 100 {
				t.Errorf("the scan reports %+v", report)
			}
		}
		if n, err := kv.Count(t.Context(), client.All()); n != 2 || err != nil {
			t.Errorf("counted %d keys: %v", n, err)
		}
	})
}

func TestCopiesNoticeANewCollection(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, ctx := nodetest.Start(t, nodetest.Options{Nodes: 1}), t.Context()
		kv := openDatabase(t, c, 0, client.WithCache(1<<20), client.WithLeases("k"))
		m := mirror.New(kv.Client, client.All())
		defer m.Close()
		kv.must(nil, m.Wait(ctx))
		var item client.Item
		for range 5 {
			time.Sleep(100 * time.Millisecond)
			item, _ = kv.Get(ctx, "k")
		}
		if item.Served.By != client.ServedByLease {
			t.Fatalf("the absent key was served by %+v", item.Served)
		}
		for ch, err := range kv.Watch(ctx, client.Key("k"), collectionclient.WithPatches()) {
			if kv.must(ch, err); ch.Kind == client.Progress {
				c.RunCommand(t, "k", "sadd a b")
				continue
			}
			if patch, err := collection.DecodePatch(ch.Events[0].Value); err != nil || len(patch.Elements) != 2 {
				t.Errorf("the event has the patch %+v: %v", patch, err)
			}
			break
		}
		for range 3 {
			if _, err := kv.Get(ctx, "k"); !errors.Is(err, client.ErrWrongType) {
				t.Errorf("a get returns %v", err)
			}
			time.Sleep(time.Second)
		}
		kv.must(kv.Expire(ctx, "k", time.Hour))
		later := mirror.New(kv.Client, client.All())
		defer later.Close()
		time.Sleep(time.Second)
		for _, m := range []*mirror.Mirror{m, later} {
			if item, _ := m.Get("k"); item.Collection == nil || item.Collection.Type != "set" || item.Value != nil || item.Expires.IsZero() {
				t.Errorf("the mirror has %+v", item)
			}
		}
		if reply, _, err := collectionclient.Read(ctx, kv.Client, "k", collection.NewCommand("scard")); reply.Int != 2 {
			t.Errorf("the set has %+v members: %v", reply, err)
		}
	})
}
