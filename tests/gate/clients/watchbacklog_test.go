package clients

import (
	"context"
	"errors"
	"net"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/ringfort/ringfort/client"
	"github.com/ringfort/ringfort/client/mirror"
	"github.com/ringfort/ringfort/internal/clientmem"
	"github.com/ringfort/ringfort/internal/clock"
	"github.com/ringfort/ringfort/internal/kverr"
	"github.com/ringfort/ringfort/node/nodetest"
)

func TestWH9_ASlowLoopWithResyncSkipsTheFiles(t *testing.T) {
	withSmallBuffers(t, 1, func(t *testing.T, _ *nodetest.Cluster, app application) {
		const puts = 100
		began := time.Now()
		_, token := app.scan()
		for range puts {
			app.put("key", strings.Repeat("x", 100<<10))
		}
		time.Sleep(5 * time.Second)
		app.put("key", "last")
		for name, opts := range map[string][]client.WatchOption{
			"default":   {client.From(token)},
			"unlimited": {client.From(token), client.MaxBacklog(0)},
			"since":     {client.Since(began)},
		} {
			buffer := clientmem.NewPool(18<<20, func() error { return kverr.Overloaded }).NewAccount() // holds 2 MiB
			ctx, cancel := context.WithTimeout(clientmem.WithWatchAccount(t.Context(), buffer), time.Minute)
			events, value := 0, ""
			for ch, err := range app.Watch(ctx, client.Prefix("key"), append(opts, client.WithResync())...) {
				if err != nil {
					t.Fatal(name, err)
				}
				for _, e := range ch.Events {
					events, value = events+1, string(e.Value)
				}
				for _, item := range ch.Items {
					value = string(item.Value)
				}
				if value == "last" {
					break
				}
				time.Sleep(50 * time.Millisecond)
			}
			if cancel(); (events <= puts) != (name == "default") {
				t.Errorf("%s: %d of %d changes were replayed", name, events, puts+1)
			}
		}
	})
}

func TestWH9_AMirrorListsItsKeysAfterALongBacklog(t *testing.T) {
	withSmallBuffers(t, 1, func(t *testing.T, c *nodetest.Cluster, app application) {
		app.put("deleted", "v")
		gate := make(chan struct{}, 1) // While it is full, the mirror receives nothing.
		reader, err := client.Open(t.Context(), "kv://"+c.Servers[0].Address(), client.WithClock(clock.NewVirtual()),
			client.WithDialer(func(ctx context.Context, address string) (net.Conn, error) {
				conn, err := c.Dial(ctx, address)
				return gatedConn{conn, gate}, err
			}))
		if err != nil {
			t.Fatal(err)
		}
		defer reader.Close()
		m := mirror.New(reader, client.All())
		defer m.Close()
		if err := m.Sync(t.Context()); err != nil {
			t.Fatal(err)
		}
		synctest.Wait()
		gate <- struct{}{}
		time.Sleep(10 * time.Second)
		for range 100 {
			app.put("{deleted}busy", strings.Repeat("x", 100<<10))
			time.Sleep(time.Second / 5)
		}
		_, err = app.Delete(t.Context(), "deleted")
		<-gate
		if err := errors.Join(err, m.Wait(t.Context())); err != nil {
			t.Fatal(err)
		}
		stats := c.Servers[0].Node().Store().Engine().History().Stats()
		if _, stale := m.Get("deleted"); stale || stats.Read > stats.Written*3/4 {
			t.Errorf("%d of %d bytes were replayed; the mirror has the deleted key: %v", stats.Read, stats.Written, stale)
		}
	})
}

type gatedConn struct {
	net.Conn
	gate chan struct{}
}

func (c gatedConn) Read(p []byte) (int, error) {
	n, err := c.Conn.Read(p)
	c.gate <- struct{}{}
	<-c.gate
	return n, err
}
