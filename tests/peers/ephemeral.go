package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"os"
	"slices"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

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
	owners   servers           // the process of the first client, and that of all others
	versions map[string]uint64 // with which the keys were registered
}

func runEphemeral(ctx context.Context, args []string) error {
	r := &registry{}
	f := flag.NewFlagSet("peers ephemeral", flag.ExitOnError)
	bin := f.String("bin", "bin", "directory of kvnode")
	f.IntVar(&r.clients, "clients", 1000, "number of client objects")
	f.IntVar(&r.keysEach, "keys", 10, "ephemeral keys of each client")
	f.DurationVar(&r.ttl, "ttl", 10*time.Second, "TTL of the keys")
	f.DurationVar(&r.outage, "outage", time.Minute, "time without a quorum")
	node := f.String("own", "", "internal: only run the clients, against the node at this address")
	parse(f, args, func() error {
		return require((r.clients > 1 || *node != "") && r.keysEach > 0, "-clients must be at least 2, and -keys positive")
	})
	if *node != "" {
		return r.own(ctx, *node)
	}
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
	defer r.owners.stop()
	err := r.startOwners(ctx)
	if err != nil {
		return fmt.Errorf("register: %w", err)
	}
	if r.versions, err = r.read(ctx); err != nil {
		return err
	}
	fmt.Printf("%d keys of %d clients with a TTL of %v, on 3 nodes with 6 shards\n\n", len(r.versions), r.clients, r.ttl)
	printHeader("what", "result")
	return errors.Join(r.idle(ctx), r.faults(ctx), r.expiries(ctx))
}

// startOwners runs the clients in processes that can really be killed. Clients that were only cut off
// would all keep reconnecting, and take the CPU from the nodes and the observer.
func (r *registry) startOwners(ctx context.Context) error {
	self, err := os.Executable()
	if err != nil {
		return err
	}
	for _, clients := range []int{1, r.clients - 1} {
		if err := r.owners.start(self, "ephemeral", "-own", r.nodes[0].Address,
			"-clients", fmt.Sprint(clients), "-keys", fmt.Sprint(r.keysEach), "-ttl", r.ttl.String()); err != nil {
			return err
		}
	}
	return r.awaitKeysOf(ctx, r.clients)
}

// own registers the keys of all clients, and keeps them alive until the process ends.
func (r *registry) own(ctx context.Context, node string) error {
	err := each(ctx, openingAtOnce, func(ctx context.Context, first int) (err error) {
		for i := first; i < r.clients && err == nil; i += openingAtOnce {
			err = r.register(ctx, node, fmt.Sprintf("%s%d.%d/", registryPrefix, os.Getpid(), i))
		}
		return err
	})
	if err == nil {
		<-ctx.Done()
	}
	return err
}

// register opens a client, which is never closed, and registers its keys.
func (r *registry) register(ctx context.Context, node, prefix string) error {
	c, err := client.Open(ctx, node, client.WithBlock())
	for k := 0; k < r.keysEach && err == nil; k++ {
		_, err = c.Register(ctx, fmt.Sprint(prefix, k), []byte("10.0.0.1:8080"), r.ttl)
	}
	return err
}

// awaitKeysOf waits until the number of keys is that of so many clients.
func (r *registry) awaitKeysOf(ctx context.Context, clients int) error {
	return until(ctx, func(ctx context.Context) error {
		keys, err := r.observer.Count(ctx, client.Prefix(registryPrefix))
		return errors.Join(err, require(int(keys) == clients*r.keysEach, fmt.Sprintf("%d keys exist, not %d", keys, clients*r.keysEach)))
	})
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
	before, errBefore := r.entries(ctx)
	cpuBefore, errCPU := proc.CPU(r.pids())
	errSleep := clock.Sleep(ctx, 2*r.ttl)
	after, errAfter := r.entries(ctx)
	cpu, err := proc.CPU(r.pids())
	if err = errors.Join(errBefore, errCPU, errSleep, errAfter, err); err != nil {
		return err
	}
	printCells(fmt.Sprint("nothing changes for ", 2*r.ttl),
		fmt.Sprintf("%d log entries; the nodes use %.2f cores", after-before, float64(cpu-cpuBefore)/float64(2*r.ttl)))
	return require(after == before, "keep-alives have added log entries")
}

// entries counts the log entries that the nodes have proposed.
func (r *registry) entries(ctx context.Context) (total uint64, err error) {
	ctx, cancel := context.WithTimeout(ctx, stallTimeout)
	defer cancel()
	for _, conn := range r.admins {
		c, err := adminv1.NewAdminClient(conn).Counters(ctx, &adminv1.CountersRequest{})
		if err != nil {
			return 0, fmt.Errorf("read the counters of %s: %w", conn.Target(), err)
		}
		total += c.GetEntriesProposed()
	}
	return total, nil
}

// faults compares versions, because a client registers an expired key again.
func (r *registry) faults(ctx context.Context) (failed error) {
	var split *adminv1.SplitShardResponse
	for _, fault := range []struct {
		name   string
		inject func() error
	}{
		{"a split", r.onController(func(admin adminv1.AdminClient) (err error) {
			split, err = admin.SplitShard(ctx, &adminv1.SplitShardRequest{Shard: 2})
			return err
		})},
		{"a merge", r.onController(func(admin adminv1.AdminClient) error {
			_, err := admin.MergeShard(ctx, &adminv1.MergeShardRequest{Shard: 2, Right: split.GetChild().GetShard()})
			return err
		})},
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

// onController returns a function that tries a call on each node, because all but the leader of the
// system shard refuse it.
func (r *registry) onController(call func(adminv1.AdminClient) error) func() error {
	return func() (err error) {
		for _, conn := range r.admins {
			if err = call(adminv1.NewAdminClient(conn)); status.Code(err) != codes.Aborted {
				break
			}
		}
		return err
	}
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

// expiries kills one client, and then all others at once. A new leader restarts the timers, so the
// bound holds only without leader changes, and the rebalancing after the outage must be over.
func (r *registry) expiries(ctx context.Context) (failed error) {
	for i, killed := range []int{1, r.clients} {
		before, err := r.awaitEvenLeaders(ctx)
		if err != nil {
			return err
		}
		start := time.Now()
		if err := errors.Join(r.owners[i].Process.Kill(), r.awaitKeysOf(ctx, r.clients-killed)); err != nil {
			return err
		}
		took := time.Since(start)
		after, err := r.awaitEvenLeaders(ctx)
		if err != nil {
			return err
		}
		printCells(fmt.Sprintf("%d of the clients killed, once the leaders are rebalanced", killed),
			fmt.Sprintf("their keys are gone after %.1f s; %d elections meanwhile", took.Seconds(), after-before))
		failed = errors.Join(failed, require(took <= r.ttl+expiryGrace, "keys outlived their TTL by more than a second"))
	}
	return failed
}

// awaitEvenLeaders waits until the nodes lead equally many shards, and returns the sum of the terms.
func (r *registry) awaitEvenLeaders(ctx context.Context) (terms uint64, err error) {
	err = until(ctx, func(ctx context.Context) error {
		cluster, err := adminv1.NewAdminClient(r.admins[0]).ClusterStatus(ctx, &adminv1.ClusterStatusRequest{})
		if err != nil {
			return err
		}
		terms = 0
		for _, s := range cluster.GetShards() {
			if !s.GetReady() {
				return fmt.Errorf("shard %d has no leader", s.GetRecord().GetShard())
			}
			terms += s.GetTerm()
		}
		var led []uint32
		for _, n := range cluster.GetNodes() {
			led = append(led, n.GetLeaders())
		}
		return require(slices.Max(led)-slices.Min(led) <= 1, fmt.Sprint("the nodes lead uneven numbers of shards: ", led))
	})
	return terms, err
}
