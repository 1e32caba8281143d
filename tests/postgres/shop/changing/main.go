// Command changing is the shop that writes with Change, or as the request's parameter "way" says.
package main

import (
	"context"
	"errors"
	"flag"
	"log"

	"github.com/ringfort/ringfort/client/readthrough"
	"github.com/ringfort/ringfort/tests/postgres/shop"
)

var (
	changedType = flag.Bool("changed-type", false, "cache products in another type")
	inDoubtTTL  = flag.Duration("in-doubt-ttl", 0, "InDoubtTTL of the cache")
)

func main() {
	flag.Parse()
	if *changedType {
		log.Fatal(serve[shop.ChangedProduct]())
	}
	log.Fatal(serve[shop.Product]())
}

func serve[V shop.Value[V]]() error {
	return shop.Serve(readthrough.Config[V]{InDoubtTTL: *inDoubtTTL}, write[V])
}

func write[V any](ctx context.Context, cache *readthrough.Cache[V], way, id string, update shop.Update[V]) (promised bool, err error) {
	switch way {
	case "invalidate":
		return shop.CommitThenInvalidate(ctx, cache, way, id, update)
	case "store":
		_, err = cache.ChangeAndStore(ctx, id, update)
	default:
		err = cache.Change(ctx, []string{id}, func(ctx context.Context) error {
			_, err := update(ctx)
			return err
		})
	}
	return !errors.Is(err, readthrough.ErrUnconfirmed), err
}
