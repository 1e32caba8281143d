// Command invalidating is the shop that commits first and then invalidates. The tests build it from the
// source of the last release.
package main

import (
	"flag"
	"log"

	"github.com/ringfort/ringfort/client/readthrough"
	"github.com/ringfort/ringfort/tests/postgres/shop"
)

func main() {
	flag.Parse()
	log.Fatal(shop.Serve(readthrough.Config[shop.Product]{}, shop.CommitThenInvalidate[shop.Product]))
}
