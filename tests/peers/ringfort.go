package main

import (
	"cmp"
	"context"
	"errors"
	"os"

	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials"

	"github.com/ringfort/ringfort/client"
	"github.com/ringfort/ringfort/cluster/local"
)

// firstPort keeps the nodes away from the ports of a developer's own local cluster.
const firstPort = 21400

type ringfort struct {
	cluster  *local.Cluster
	nodes    []local.NodeStatus
	admins   []*grpc.ClientConn // one for each node, connected on first use
	security credentials.TransportCredentials
}

// starter returns the function that starts so many nodes of the variant.
func (v variant) starter(nodes int) func(context.Context, setup) (system, error) {
	return ringfortStarter(local.Config{Nodes: nodes, Shards: v.Shards, NodeFlags: v.nodeFlags()})
}

func ringfortStarter(cfg local.Config) func(context.Context, setup) (system, error) {
	return func(ctx context.Context, s setup) (system, error) {
		c, err := local.At(s.dir)
		if err != nil {
			return nil, err
		}
		cfg := cfg
		cfg.Binary, cfg.Secure = s.binary, s.tls != nil
		cfg.FirstPort = cmp.Or(s.firstPort, firstPort)
		r := &ringfort{cluster: c}
		if err := r.up(ctx, cfg); err != nil {
			r.stop()
			return nil, err
		}
		return r, nil
	}
}

func (v variant) nodeFlags() []string {
	if v.Shards > 0 { // Splits and merges would change what is being compared.
		return append([]string{"--split-bytes=0", "--split-load=0"}, v.Flags...)
	}
	return v.Flags
}

func (r *ringfort) up(ctx context.Context, cfg local.Config) (err error) {
	ctx, cancel := context.WithTimeout(ctx, 2*startTimeout)
	defer cancel()
	if _, err = r.cluster.Up(ctx, cfg); err != nil {
		return err
	}
	if r.nodes, err = r.cluster.Processes(); err != nil {
		return err
	}
	if r.security, err = r.cluster.Credentials(); err != nil {
		return err
	}
	for _, n := range r.nodes[len(r.admins):] {
		conn, err := grpc.NewClient("passthrough:///"+n.Address, grpc.WithTransportCredentials(r.security), grpc.WithNoProxy())
		if err != nil {
			return err
		}
		r.admins = append(r.admins, conn)
	}
	return nil
}

func (r *ringfort) pids() (pids []int) {
	for _, n := range r.nodes {
		pids = append(pids, n.PID)
	}
	return pids
}

// node spreads clients over the nodes, as a load balancer would.
func (r *ringfort) node(client int) local.NodeStatus { return r.nodes[client%len(r.nodes)] }

func (r *ringfort) endpoints() (addresses []string) {
	for _, n := range r.nodes {
		addresses = append(addresses, n.Address)
	}
	return addresses
}

func (r *ringfort) logFiles() map[string]string {
	files := map[string]string{}
	for _, n := range r.nodes {
		files[n.Name] = n.Log
	}
	return files
}

func (r *ringfort) stop() {
	for _, conn := range r.admins {
		_ = conn.Close()
	}
	r.explainDeaths()
	// A graceful stop is slow, and the data is deleted anyway.
	// Down deals with any node that Kill has missed.
	_ = r.cluster.Kill(context.Background())
	if _, err := r.cluster.Down(context.Background(), true); err != nil && !errors.Is(err, local.ErrNoCluster) {
		note("peers: stop the nodes: %v", err)
	}
}

// explainDeaths prints the end of the log of each node that exited by itself, before it is deleted.
func (r *ringfort) explainDeaths() {
	nodes, err := r.cluster.Processes()
	for _, n := range nodes {
		if n.State == "dead" {
			note("peers: node %s at %s exited; its log ends with:", n.Name, n.Address)
			err = errors.Join(err, r.cluster.Logs(context.Background(), os.Stderr, local.LogOptions{Names: []string{n.Name}, Tail: 10}))
		}
	}
	if err != nil && !errors.Is(err, local.ErrNoCluster) {
		note("peers: read the logs of the nodes: %v", err)
	}
}

func (r *ringfort) open(ctx context.Context, opts ...client.Option) (*client.Client, error) {
	return client.Open(ctx, r.nodes[0].Address, append(opts, client.WithTransportCredentials(r.security), client.WithBlock())...)
}

func (r *ringfort) connect(ctx context.Context) (store, error) {
	c, err := r.open(ctx)
	if err != nil {
		return nil, err
	}
	return ringfortStore{c}, nil
}

type ringfortStore struct{ c *client.Client }

func (s ringfortStore) put(ctx context.Context, key string, value []byte) error {
	_, err := s.c.Put(ctx, key, value)
	return err
}

func (s ringfortStore) get(ctx context.Context, key string) error {
	_, err := s.c.Get(ctx, key)
	return err
}

func (s ringfortStore) putMany(ctx context.Context, keys []string, values [][]byte) error {
	pairs := make([]client.KV, len(keys))
	for i, key := range keys {
		pairs[i] = client.KV{Key: key, Value: values[i]}
	}
	_, err := s.c.PutMany(ctx, pairs)
	return err
}

func (s ringfortStore) close() { s.c.Close() }
