package sim

import (
	"context"
	"errors"
	"fmt"
	"time"

	kvv1 "github.com/ringfort/ringfort/api/kv/v1"
	"github.com/ringfort/ringfort/client"
)

const (
	ephemeralPrefix = "ephemeral/"
	keysPerOwner    = 10
	// ownerSeeds is the first seed of the owners' clients, above those of the workloads.
	ownerSeeds = 200
	// evictionTime covers the grace period of a new leader, and the eviction.
	evictionTime = 7 * time.Second
)

// owners are clients whose ephemeral keys must never expire, and one key that must.
type owners struct {
	clients  []*client.Client
	versions map[string]uint64 // of their keys
}

// register gives a client its keys. They are not restored, so a loss stays visible.
func (o *owners) register(c *client.Client, ttl time.Duration) error {
	if o.versions == nil {
		o.versions = make(map[string]uint64)
	}
	o.clients = append(o.clients, c)
	for range keysPerOwner {
		r, err := c.Register(context.Background(), fmt.Sprint(ephemeralPrefix, len(o.versions)), nil, ttl, client.WithoutRestore())
		if err != nil {
			return err
		}
		o.versions[r.Key()] = r.Version()
	}
	return nil
}

// check fails unless the ephemeral keys are exactly those of the clients, as first written.
func (o *owners) check() error {
	found := 0
	for item, err := range o.clients[0].Scan(context.Background(), client.Prefix(ephemeralPrefix)) {
		if err != nil {
			return err
		}
		if found++; item.Version != o.versions[item.Key] || !item.Ephemeral {
			return fmt.Errorf("%s has version %d, want %d; ephemeral: %t", item.Key, item.Version, o.versions[item.Key], item.Ephemeral)
		}
	}
	if found != len(o.versions) {
		return fmt.Errorf("%d of the %d ephemeral keys of live clients have expired", len(o.versions)-found, len(o.versions))
	}
	return nil
}

// startOwners registers keys with the shortest TTL, and one that nobody renews.
func (s *scenario) startOwners() error {
	if s.plan.Owners == 0 {
		return nil
	}
	for i := range s.plan.Owners {
		c, err := s.open(ownerSeeds + uint64(i))
		if err != nil {
			return err
		}
		if err := s.owners.register(c, client.MinEphemeralTTL); err != nil {
			return err
		}
	}
	conn := s.cluster.Conn(0)
	defer conn.Close()
	_, err := kvv1.NewKVClient(conn).Put(context.Background(), &kvv1.PutRequest{
		Key: []byte(ephemeralPrefix + "dead"), Expiry: kvv1.Expiry_EXPIRY_WITH_OWNER, TtlUs: 5e6, Owner: make([]byte, 16),
	})
	return err
}

// finish checks the keys if the cluster is well, and closes the clients.
func (o *owners) finish(well bool) (err error) {
	if well && len(o.clients) > 0 {
		time.Sleep(evictionTime)
		err = o.check()
	}
	for _, c := range o.clients {
		err = errors.Join(err, c.Close())
	}
	return err
}
