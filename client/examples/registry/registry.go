package main

import (
	"context"
	"time"

	"github.com/ringfort/ringfort/client"
	"github.com/ringfort/ringfort/client/mirror"
)

// ttl is how long an instance that has crashed remains listed.
const ttl = 10 * time.Second

func prefixOf(service string) string { return "services/" + service + "/" }

// Announce lists an address as an instance of a service, until the registration or the client is
// closed or the process dies.
func Announce(ctx context.Context, c *client.Client, service, address string) (*client.Registration, error) {
	return c.Register(ctx, prefixOf(service)+address, []byte(address), ttl)
}

// Discover starts a local copy of the instances of a service. The caller must close it. The instances are
// independent of each other, so the copy can keep following the other shards while one is unavailable.
func Discover(c *client.Client, service string) *mirror.Mirror {
	return mirror.New(c, client.Prefix(prefixOf(service)), mirror.Piecewise())
}

// Addresses returns the addresses in a snapshot of that copy, in order.
func Addresses(instances mirror.Snapshot) (addresses []string) {
	for item := range instances.All() {
		addresses = append(addresses, string(item.Value))
	}
	return addresses
}
