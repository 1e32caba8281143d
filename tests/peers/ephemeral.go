package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"net"
	"os"
	"time"

	adminv1 "github.com/ringfort/ringfort/api/admin/v1"
	"github.com/ringfort/ringfort/client"
	"github.com/ringfort/ringfort/cluster/local"
	"github.com/ringfort/ringfort/internal/clock"
	"github.com/ringfort/ringfort/tests/peers/internal/proc"
)

const (
	registryPrefix = "registry/"
	// expiryGrace is how long after its TTL the key of a killed client may remain.
	expiryGrace = time.Second
)

// registry is a cluster whose clients keep ephemeral keys alive.
type registry struct {
	*ringfort
	clients, keysEach int
	ttl, outage       time.Duration

	observer *client.Client
	kills    []context.CancelFunc // by client
	versions map[string]uint64    // with which the keys were registered
}

func runEphemeral(ctx context.Context, args []string) error {
	r := &registry{}
	f := flag.NewFlagSet("peers ephemeral", flag.ExitOnError)
	bin := f.String("bin", "bin", "directory of kvnode")
	f.IntVar(&r.clients, "clients", 1000, "number of client objects")
	f.IntVar(&r.keysEach, "keys", 10, "ephemeral keys of each client")
	f.DurationVar(&r.ttl, "ttl", 10*time.Second, "TTL of the keys")
	f.DurationVar(&r.outage, "outage", time.Minute, "time without a quorum")
	parse(f, args, func() error {
		return require(r.clients > 1 && r.keysEach > 0, "-clients must be at least 2, and -keys positive")
	})
	binary, _, err := find(*bin, "kvnode")
	if err != nil {
		return err
	}
	dir, err := os.MkdirTemp("", "peers-")
	if err != nil {
		return err
	}
	defer os.RemoveAll(dir)
	cluster, err := variant{Shards: 6}.starter(3)(ctx, setup{dir: dir, binary: binary})
	if err != nil {
		return err
	}
	defer cluster.stop()
	r.ringfort = cluster.(*ringfort)
	if r.observer, err = r.open(ctx); err != nil {
		return err
	}
	defer r.observer.Close()
	return r.run(ctx)
}

func (r *registry) run(ctx context.Context) error {
	clients := make([]*client.Client, r.clients)
	r.kills = make([]context.CancelFunc, r.clients)
	defer each(context.WithoutCancel(ctx), len(clients), func(_ context.Context, i int) error {
		if clients[i] != nil {
			clients[i].Close()
		}
		return nil
	})
	err := each(ctx, openingAtOnce, func(ctx context.Context, first int) (err error) {
		for i := first; i < r.clients && err == nil; i += openingAtOnce {
			clients[i], err = r.register(ctx, i)
		}
		return err
	})
	if err != nil {
		return fmt.Errorf("register: %w", err)
	}
	if r.versions, err = r.read(ctx); err != nil {
		return err
	}
	if len(r.versions) != r.clients*r.keysEach {
		return fmt.Errorf("%d of %d keys exist after their registration", len(r.versions), r.clients*r.keysEach)
	}
	fmt.Printf("%d keys of %d clients with a TTL of %v, on 3 nodes with 6 shards\n\n", len(r.versions), r.clients, r.ttl)
	printHeader("what", "result")
	return errors.Join(r.idle(ctx), r.faults(ctx), r.expiries(ctx))
}

// register opens client i and registers its keys. It returns the client even with an error.
func (r *registry) register(ctx context.Context, i int) (*client.Client, error) {
	alive, kill := context.WithCancel(context.Background())
	r.kills[i] = kill
	c, err := r.open(ctx, client.WithDialer(dialWhile(alive)))
	for k := 0; k < r.keysEach && err == nil; k++ {
		_, err = c.Register(ctx, fmt.Sprintf("%s%d/%d", registryPrefix, i, k), []byte("10.0.0.1:8080"), r.ttl)
	}
	return c, err
}

// dialWhile dials connections that close for good when alive ends, like those of a killed process.
func dialWhile(alive context.Context) func(context.Context, string) (net.Conn, error) {
	return func(ctx context.Context, address string) (net.Conn, error) {
		if err := alive.Err(); err != nil {
			return nil, err
		}
		conn, err := new(net.Dialer).DialContext(ctx, "tcp", address)
		if err == nil {
			context.AfterFunc(alive, func() { _ = conn.Close() })
		}
		return conn, err
	}
}

func (r *registry) read(ctx context.Context) (map[string]uint64, error) {
	versions := map[string]uint64{}
	for item, err := range r.observer.Scan(ctx, client.Prefix(registryPrefix), client.KeysOnly()) {
		if err != nil {
			return nil, err
		}
		versions[item.Key] = item.Version
	}
	return versions, nil
}

func (r *registry) idle(ctx context.Context) error {
	const entries = "raft_entries"
	before, errBefore := r.count(ctx)
	cpuBefore, errCPU := proc.CPU(r.pids())
	errSleep := clock.Sleep(ctx, 2*r.ttl)
	after, errAfter := r.count(ctx)
	cpu, err := proc.CPU(r.pids())
	if err = errors.Join(errBefore, errCPU, errSleep, errAfter, err); err != nil {
		return err
	}
	printCells(fmt.Sprint("nothing changes for ", 2*r.ttl),
		fmt.Sprintf("%.0f log entries; the nodes use %.2f cores", after[entries]-before[entries], float64(cpu-cpuBefore)/float64(2*r.ttl)))
	return require(after[entries] == before[entries], "keep-alives have added log entries")
}

// faults compares versions, because a client registers an expired key again.
func (r *registry) faults(ctx context.Context) (failed error) {
	var split *adminv1.SplitShardResponse
	admin := adminv1.NewAdminClient(r.admins[0])
	for _, fault := range []struct {
		name   string
		inject func() error
	}{
		{"a split", func() (err error) {
			split, err = admin.SplitShard(ctx, &adminv1.SplitShardRequest{Shard: 2})
			return err
		}},
		{"a merge", func() error {
			_, err := admin.MergeShard(ctx, &adminv1.MergeShardRequest{Shard: 2, Right: split.GetChild().GetShard()})
			return err
		}},
		{"a failover", func() error { return r.killFor(ctx, 2*r.ttl, r.nodes[0].Name) }},
		{fmt.Sprint(r.outage, " without a quorum"), func() error { return r.killFor(ctx, r.outage, r.nodes[1].Name, r.nodes[2].Name) }},
	} {
		if err := errors.Join(fault.inject(), clock.Sleep(ctx, r.ttl+2*expiryGrace)); err != nil {
			return fmt.Errorf("%s: %w", fault.name, err)
		}
		now, err := r.read(ctx)
		if err != nil {
			return fmt.Errorf("after %s: %w", fault.name, err)
		}
		expired := 0
		for key, version := range r.versions {
			if now[key] != version {
				expired++
			}
		}
		r.versions = now
		printCells(fault.name, fmt.Sprint(expired, " keys expired"))
		failed = errors.Join(failed, require(expired == 0, "keys of live clients expired after "+fault.name))
	}
	return failed
}

func (r *registry) killFor(ctx context.Context, d time.Duration, names ...string) error {
	if err := errors.Join(r.cluster.Kill(ctx, names...), clock.Sleep(ctx, d)); err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(ctx, startTimeout)
	defer cancel()
	_, err := r.cluster.Up(ctx, local.Config{})
	return err
}

// expiries kills one client, and then all others at once.
func (r *registry) expiries(ctx context.Context) (failed error) {
	for _, n := range []int{1, r.clients} {
		took, err := r.killClients(ctx, n)
		if err != nil {
			return err
		}
		printCells(fmt.Sprintf("%d of the clients killed", n), fmt.Sprintf("their keys are gone after %.1f s", took.Seconds()))
		failed = errors.Join(failed, require(took <= r.ttl+expiryGrace, "keys outlived their TTL by more than a second"))
	}
	return failed
}

// killClients kills the first n clients, and returns the time until their keys are gone.
func (r *registry) killClients(ctx context.Context, n int) (time.Duration, error) {
	start := time.Now()
	for _, kill := range r.kills[:n] {
		kill()
	}
	err := until(ctx, func(ctx context.Context) error {
		left, err := r.observer.Count(ctx, client.Prefix(registryPrefix))
		return errors.Join(err, require(int(left) == (r.clients-n)*r.keysEach, fmt.Sprintf("%d keys are left", left)))
	})
	return time.Since(start), err
}
