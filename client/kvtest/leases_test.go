package kvtest_test

import (
	"errors"
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"github.com/ringfort/ringfort/client"
	"github.com/ringfort/ringfort/client/kvtest"
)

func TestLeasesServeHitsUntilAWrite(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := kvtest.NewServer(t)
		reader, writer := s.Client(client.WithCache(1<<20), client.WithLeases("config/")), s.Client()
		get := func(want string, by client.ServedBy, lease client.LeaseResult) {
			t.Helper()
			item, err := reader.Get(t.Context(), "config/a")
			if errors.Is(err, client.ErrNotFound) != (want == "") || string(item.Value) != want || item.Served.By != by || item.Served.Lease != lease {
				t.Fatalf("got %q by %v with lease %v (%v), want %q by %v with %v", item.Value, item.Served.By, item.Served.Lease, err, want, by, lease)
			}
		}
		get("", client.ServedByLeader, client.LeasePending)
		get("", client.ServedByLeader, client.LeaseGranted)
		for range 10 { // longer than one lease
			get("", client.ServedByLease, client.LeaseGranted)
			time.Sleep(900 * time.Millisecond)
		}
		began := time.Now()
		if _, err := writer.Put(t.Context(), "config/a", []byte("new")); err != nil || time.Since(began) > 0 {
			t.Fatalf("the write took %v: %v", time.Since(began), err)
		}
		get("new", client.ServedByLeader, client.LeaseGranted)
		get("new", client.ServedByLease, client.LeaseGranted)

		if err := reader.Close(); err != nil {
			t.Fatal(err)
		}
		if _, err := writer.Put(t.Context(), "config/a", nil); err != nil || time.Since(began) > 0 {
			t.Fatalf("closing the holder and writing took %v: %v", time.Since(began), err)
		}
	})
}

func TestAClientReturnsLeasesThatDoNotPayAndLaterTakesThemAgain(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := kvtest.NewServer(t)
		reader, writer := s.Client(client.WithCache(1<<20), client.WithLeases("config/")), s.Client()
		const keys = 100
		key := func(i int) string { return fmt.Sprint("config/", i) }
		readAll := func() (hits int) {
			for i := range keys {
				item, err := reader.Get(t.Context(), key(i))
				if err != nil && !errors.Is(err, client.ErrNotFound) {
					t.Fatal(err)
				}
				if item.Served.By == client.ServedByLease {
					hits++
				}
			}
			return hits
		}
		write := func(from, to int) (revocations uint64) {
			before := reader.Stats().LeaseRevocations
			for i := from; i < to; i++ {
				if _, err := writer.Put(t.Context(), key(i), nil); err != nil {
					t.Fatal(err)
				}
			}
			return reader.Stats().LeaseRevocations - before
		}
		readAll()
		if n := write(0, keys/2); n < keys/4 {
			t.Fatalf("only %d leases were revoked", n)
		}
		time.Sleep(time.Second)
		if n := write(keys/2, keys); n != 0 {
			t.Errorf("writers still had to revoke %d leases", n)
		}
		for range 5 * 4 {
			readAll()
			time.Sleep(250 * time.Millisecond)
		}
		if hits := readAll(); hits != keys {
			t.Errorf("%d of %d reads are hits after five seconds without writes", hits, keys)
		}
	})
}

func TestAFrequentlyWrittenKeyDoesNotCostOtherKeysTheirLeases(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := kvtest.NewServer(t)
		reader, writer := s.Client(client.WithCache(1<<20), client.WithLeases("config/")), s.Client()
		read := func(key string) client.Served {
			item, err := reader.Get(t.Context(), key)
			if err != nil && !errors.Is(err, client.ErrNotFound) {
				t.Fatal(err)
			}
			return item.Served
		}
		for range 2 { // The first read registers the prefix.
			read("config/{a}stable")
		}
		for range 300 {
			read("config/{a}busy")
			if _, err := writer.Put(t.Context(), "config/{a}busy", nil); err != nil {
				t.Fatal(err)
			}
			time.Sleep(10 * time.Millisecond)
			if served := read("config/{a}stable"); served.By != client.ServedByLease {
				t.Fatalf("the stable key was served by %v with lease %v", served.By, served.Lease)
			}
		}
		if reader.Stats().LeaseResults[client.LeaseNotWorthwhile] == 0 {
			t.Error("the client never stopped asking for leases")
		}
	})
}

func TestKeysWithATTLAreLeasedUntilTheyExpire(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := kvtest.NewServer(t, kvtest.WithShards(1))
		c := openHolder(t, s)
		for range 20 { // expirations without a hit must not make leases look useless
			writeLeasedKey(t, c, "v", client.WithTTL(3*time.Second))
			readLeasedKey(t, c, "v", client.ServedByLeader, client.LeaseGranted)
			time.Sleep(3 * time.Second)
		}
		writeLeasedKey(t, c, "v", client.WithTTL(time.Minute))
		readLeasedKey(t, c, "v", client.ServedByLeader, client.LeaseGranted)
		for range 57 {
			time.Sleep(time.Second)
			readLeasedKey(t, c, "v", client.ServedByLease, client.LeaseGranted)
		}
		if item, err := c.Get(t.Context(), leasedKey, client.Any()); err != nil || item.Served.By != client.ServedByCache {
			t.Errorf("a leased entry has aged: %+v, %v", item, err)
		}
		time.Sleep(3 * time.Second)
		for range 2 {
			item, err := c.Get(t.Context(), leasedKey, client.LeaseIfPresent())
			if !errors.Is(err, client.ErrNotFound) || item.Served.Lease != client.LeaseNotRequested {
				t.Errorf("after the TTL: %+v, %v", item, err)
			}
		}
		for _, key := range []string{"config/x", "config/y"} {
			if item, err := c.Get(t.Context(), key); item.Served.Lease != client.LeaseGranted {
				t.Errorf("%s: %+v, %v", key, item, err)
			}
		}
	})
}
