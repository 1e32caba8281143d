package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"

	"github.com/ringfort/ringfort/cluster/local"
	"github.com/ringfort/ringfort/internal/clock"
	"github.com/ringfort/ringfort/tests/peers/internal/proc"
)

// namespacesBench measures what etcd namespaces cost each other, on three nodes with one shard.
type namespacesBench struct {
	bin      string
	duration time.Duration
	keys     int
	gib      int

	cluster *ringfort
}

func runNamespaces(ctx context.Context, args []string) error {
	var b namespacesBench
	known := map[string]func(context.Context) error{"idle": b.idle, "neighbors": b.neighbors, "large": b.large}
	f := flag.NewFlagSet("peers namespaces", flag.ExitOnError)
	f.StringVar(&b.bin, "bin", "bin", "`directory` with kvnode and kvctl")
	f.DurationVar(&b.duration, "duration", 15*time.Second, "length of each measurement")
	f.IntVar(&b.keys, "keys", 1_000_000, "number of keys in the busy neighbor")
	f.IntVar(&b.gib, "gib", 10, "size of the large namespace")
	list := f.String("parts", "idle,neighbors", "comma-separated: idle, neighbors, large")
	var parts []string
	parse(f, args, func() error {
		parts = strings.Split(*list, ",")
		return require(!slices.ContainsFunc(parts, func(p string) bool { return known[p] == nil }), "-parts has an unknown part")
	})
	for _, part := range parts {
		if err := b.onNewCluster(ctx, known[part]); err != nil {
			return fmt.Errorf("%s: %w", part, err)
		}
	}
	return nil
}

func (b *namespacesBench) onNewCluster(ctx context.Context, measure func(context.Context) error) error {
	dir, err := os.MkdirTemp("", "peers-")
	if err != nil {
		return err
	}
	defer os.RemoveAll(dir)
	s, err := ringfortStarter(local.Config{Nodes: 3, Shards: 1})(ctx, setup{binary: filepath.Join(b.bin, "kvnode"), dir: dir})
	if err != nil {
		return err
	}
	defer s.stop()
	b.cluster = s.(*ringfort)
	if _, err := b.kvctl(ctx, "role", "set", "tenant", "--databases", "etcd", "--read-all", "--write-all"); err != nil {
		return err
	}
	return measure(ctx)
}

func (b *namespacesBench) kvctl(ctx context.Context, args ...string) (string, error) {
	args = append(args, "--endpoints", strings.Join(b.cluster.endpoints(), ","))
	out, err := exec.CommandContext(ctx, filepath.Join(b.bin, "kvctl"), args...).Output()
	if failed, ok := errors.AsType[*exec.ExitError](err); ok {
		err = fmt.Errorf("kvctl %s: %s", strings.Join(args, " "), failed.Stderr)
	}
	return strings.TrimSpace(string(out)), err
}

// open creates a namespace with a user of the same name, and connects as that user.
func (b *namespacesBench) open(ctx context.Context, name string) (*clientv3.Client, error) {
	if _, err := b.kvctl(ctx, "namespace", "create", name); err != nil {
		return nil, err
	}
	if _, err := b.kvctl(ctx, "user", "set", name, "--roles", "tenant", "--namespace", name); err != nil {
		return nil, err
	}
	token, err := b.kvctl(ctx, "user", "token", name)
	if err != nil {
		return nil, err
	}
	return clientv3.New(clientv3.Config{Endpoints: b.cluster.etcdEndpoints(), Username: name, Password: token, DialTimeout: startTimeout})
}

// idle compares the cluster before and after it gets 200 namespaces, each with a key and a lease.
func (b *namespacesBench) idle(ctx context.Context) error {
	printHeader("Namespaces", "CPU of one node, % of a core", "Resident memory of one node, MiB")
	if err := b.printIdle(ctx, 0); err != nil {
		return err
	}
	const count = 200
	for i := range count {
		c, err := b.open(ctx, fmt.Sprint("idle", i))
		if err != nil {
			return err
		}
		_, err = putWithLease(ctx, c, "key", []byte("value"))
		if err := errors.Join(err, c.Close()); err != nil {
			return err
		}
	}
	return b.printIdle(ctx, count)
}

// printIdle shows the node that uses the most of each.
func (b *namespacesBench) printIdle(ctx context.Context, namespaces int) error {
	pids := b.cluster.pids()
	errs := []error{clock.Sleep(ctx, b.duration)}
	before := make([]time.Duration, len(pids))
	for i := range pids {
		used, err := proc.CPU(pids[i : i+1])
		before[i] = used
		errs = append(errs, err)
	}
	errs = append(errs, clock.Sleep(ctx, b.duration))
	var cpu time.Duration
	var memory uint64
	for i := range pids {
		used, errCPU := proc.CPU(pids[i : i+1])
		resident, errMemory := proc.Resident(pids[i : i+1])
		cpu = max(cpu, used-before[i])
		memory = max(memory, resident)
		errs = append(errs, errCPU, errMemory)
	}
	printCells(fmt.Sprint(namespaces), fmt.Sprintf("%.2f", 100*cpu.Seconds()/b.duration.Seconds()), fmt.Sprint(memory>>20))
	return errors.Join(errs...)
}
