// Command prices shows how to put the cluster in front of a slow database with package readthrough.
//
// Run it from the root of the repository:
//
//	make cluster
//	go run ./client/examples/prices
//
// A hundred callers ask for a price, before and after it changes. The database gets two queries.
// To use another cluster, pass -target kv://host:port.
package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"io"
	"log"
	"os"
	"sync"
	"time"

	"github.com/ringfort/ringfort/client"
	"github.com/ringfort/ringfort/client/readthrough"
)

const prefix = "prices/"

type price struct{ Cents int }

// database stands in for the application's own.
type database struct{ rows sync.Map }

func (d *database) query(_ context.Context, product string) (price, error) {
	row, found := d.rows.Load(product)
	time.Sleep(300 * time.Millisecond)
	if !found {
		return price{}, readthrough.ErrNotFound
	}
	return row.(price), nil
}

func main() {
	target := flag.String("target", "kv://127.0.0.1:7401", "endpoints of the cluster")
	flag.Parse()
	ctx := context.Background()
	c, err := client.Open(ctx, *target, client.WithCache(64<<20), client.WithLeases(prefix))
	if err != nil {
		log.Fatal(err)
	}
	if err := errors.Join(run(ctx, c, os.Stdout), c.Close()); err != nil {
		log.Fatal(err)
	}
}

func run(ctx context.Context, c *client.Client, out io.Writer) error {
	var db database
	prices, err := readthrough.New(c, readthrough.Config[price]{Prefix: prefix, TTL: time.Minute, Load: db.query})
	if err != nil {
		return err
	}
	defer prices.Close()

	for _, cents := range []int{450, 395} {
		err := prices.Change(ctx, []string{"tea"}, func(context.Context) error {
			db.rows.Store("tea", price{cents})
			return nil
		})
		if err != nil {
			return err
		}

		var callers sync.WaitGroup
		got, errs := make([]price, 100), make([]error, 100)
		for i := range got {
			callers.Go(func() { got[i], errs[i] = prices.Get(ctx, "tea") })
		}
		callers.Wait()
		if err := errors.Join(errs...); err != nil {
			return err
		}
		fmt.Fprintf(out, "tea costs %d cents for %d callers; queries so far: %d\n", got[0].Cents, len(got), prices.Stats().Loads)
	}
	return nil
}
