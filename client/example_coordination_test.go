package client_test

import (
	"context"
	"fmt"
	"log"
	"time"

	"github.com/ringfort/ringfort/client"
)

// This example announces a server for as long as its process runs.
func ExampleClient_Register() {
	var c *client.Client
	ctx := context.Background()
	// The client renews the key in the background. If the process dies, the key expires after 10 seconds.
	r, err := c.Register(ctx, "servers/api-1", []byte("10.0.0.7:8080"), 10*time.Second)
	if err != nil {
		log.Fatal(err)
	}
	<-r.Done() // for example, because another writer has replaced the key
	log.Print("the registration has ended: ", r.Err())
}

// This example reads a flag often, always gets its current value, and seldom contacts a node.
func ExampleWithLeases() {
	ctx := context.Background()
	c, err := client.Open(ctx, "kv://127.0.0.1:7401", client.WithCache(64<<20), client.WithLeases("flags/"))
	if err != nil {
		log.Fatal(err)
	}
	defer c.Close()
	for range 1000 { // the cache answers while the key is leased, and a write revokes the lease first
		item, err := c.Get(ctx, "flags/checkout")
		if err != nil {
			log.Print(err)
			break
		}
		fmt.Println(string(item.Value))
	}
}

// This example follows two prefixes with one loop and one position.
func ExampleClient_WatchMany() {
	var c *client.Client
	selections := []client.Keys{client.Prefix("job/"), client.Prefix("worker/")}
	for ch, err := range c.WatchMany(context.Background(), selections, client.FromNow()) {
		if err != nil {
			log.Fatal(err)
		}
		for _, e := range ch.Events {
			fmt.Println(e.Type, e.Key)
		}
		save(ch.Token.String()) // From resumes both prefixes at this position
	}
}
