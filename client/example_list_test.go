package client_test

import (
	"context"
	"fmt"
	"log"
)

// One level of a hierarchy: the keys below config/db/ appear as a single entry.
func ExampleClient_List() {
	c, end := openExample()
	defer end()
	ctx := context.Background()
	for _, key := range []string{"config/db/host", "config/db/port", "config/name", "config/web/tls/cert"} {
		if _, err := c.Put(ctx, key, []byte("shop")); err != nil {
			log.Fatal(err)
		}
	}

	for entry, err := range c.List(ctx, "config/", "/") {
		switch {
		case err != nil:
			log.Fatal(err)
		case entry.IsPrefix:
			fmt.Println(entry.Key)
		default:
			fmt.Printf("%s = %s\n", entry.Key, entry.Value)
		}
	}
	// Output:
	// config/db/
	// config/name = shop
	// config/web/
}
