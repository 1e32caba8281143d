package clients

import (
	"context"
	"errors"
	"io"
	"net"
	"testing"
	"testing/synctest"

	"github.com/ringfort/ringfort/client"
	"github.com/ringfort/ringfort/cluster/collectionclient"
	"github.com/ringfort/ringfort/internal/clock"
	"github.com/ringfort/ringfort/internal/collection"
	"github.com/ringfort/ringfort/node/nodetest"
)

// shortConn is a connection that ends after it has received some bytes.
type shortConn struct {
	net.Conn
	rest io.Reader
}

func (c shortConn) Read(p []byte) (int, error) { return c.rest.Read(p) }

func TestAScanEndsIfACollectionIsAlwaysInterrupted(t *testing.T) {
	const elements, elementBytes = 12, 512 << 10
	synctest.Test(t, func(t *testing.T) {
		c := nodetest.Start(t, nodetest.Options{Nodes: 1})
		app, ctx := openApplication(t, c), t.Context()
		for i := range int64(elements) {
			element := collection.Element{Name: collection.ListName(i), Value: make([]byte, elementBytes)}
			patch := collection.Patch{Type: collection.List, Elements: []collection.Element{element}}
			if _, err := collectionclient.Run(ctx, app.Client, "list", patch.Command()); err != nil {
				t.Fatal(err)
			}
		}
		dial := func(ctx context.Context, address string) (net.Conn, error) {
			conn, err := c.Dial(ctx, address)
			return shortConn{conn, io.LimitReader(conn, elements*elementBytes/2)}, err
		}
		reader, err := client.Open(ctx, "kv://"+c.Servers[0].Address(), client.WithDialer(dial), client.WithClock(clock.NewVirtual()))
		if err != nil {
			t.Fatal(err)
		}
		defer reader.Close()

		pages := 0
		for _, err = range reader.Scan(ctx, client.All(), collectionclient.WithElements(), client.AnyType()) {
			pages++
			if pages > 100*elements {
				t.Fatal("the scan keeps repeating the collection")
			}
		}
		if !errors.Is(err, client.ErrUnavailable) || pages < elements {
			t.Errorf("the scan has ended after %d pages with %v", pages, err)
		}
	})
}
