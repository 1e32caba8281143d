package bench

import (
	"context"
	"errors"
	"sync"
	"time"

	adminv1 "github.com/ringfort/ringfort/api/admin/v1"
	"github.com/ringfort/ringfort/api/wire"
	"github.com/ringfort/ringfort/client"
	"github.com/ringfort/ringfort/cluster/health"
	"github.com/ringfort/ringfort/cmd/kvctl/internal/admin"
	"github.com/ringfort/ringfort/cmd/kvctl/internal/output"
	"github.com/ringfort/ringfort/internal/platform"
	"github.com/ringfort/ringfort/shardmap"
)

// probe implements bench.Probe over the admin service of every node.
type probe struct {
	out     *output.Printer
	clients []*client.Client
	conns   admin.Pool
	nodes   []health.Node
}

// Shards implements bench.Probe. It also finds out which nodes there are.
func (p *probe) Shards(ctx context.Context) (map[shardmap.ShardID]shardmap.Arc, error) {
	status, err := p.conns.Cluster.Status(ctx)
	if err != nil {
		return nil, err
	}
	p.nodes = status.Nodes
	arcs := map[shardmap.ShardID]shardmap.Arc{}
	for _, s := range status.Shards {
		if !s.System {
			arcs[shardmap.ShardID(s.ID)] = shardmap.Arc{From: shardmap.Slot(s.From), To: shardmap.Slot(s.To)}
		}
	}
	if len(arcs) == 0 {
		return nil, errors.New("the cluster has no shards")
	}
	return arcs, nil
}

// Counters implements bench.Probe.
func (p *probe) Counters(ctx context.Context) map[string]*adminv1.CountersResponse {
	ctx, cancel := context.WithTimeout(ctx, admin.ProbeTimeout)
	defer cancel()
	answers := make([]*adminv1.CountersResponse, len(p.nodes))
	var wait sync.WaitGroup
	for i, n := range p.nodes {
		wait.Go(func() {
			conn, err := p.conns.Get(n.Address)
			if err == nil {
				answers[i], err = conn.Counters(ctx, &adminv1.CountersRequest{})
			}
			if err != nil {
				p.out.Note("cannot read the counters of %s: %v", n.Name, wire.ErrorFromStatus(err, wire.Unsent))
			}
		})
	}
	wait.Wait()
	byName := map[string]*adminv1.CountersResponse{}
	for i, n := range p.nodes {
		if answers[i] != nil {
			byName[n.Name] = answers[i]
		}
	}
	return byName
}

// ClientStats implements bench.Probe.
func (p *probe) ClientStats() client.Stats {
	var sum client.Stats
	for _, c := range p.clients {
		s := c.Stats()
		sum.Frames += s.Frames
		sum.Operations += s.Operations
		sum.Retries += s.Retries
		sum.Redirects += s.Redirects
		sum.LeaseHits += s.LeaseHits
		sum.LeaseRevocations += s.LeaseRevocations
		for result, n := range s.LeaseResults {
			sum.LeaseResults[result] += n
		}
	}
	return sum
}

// ClientCPU implements bench.Probe.
func (p *probe) ClientCPU() time.Duration { return platform.CPUTime() }
