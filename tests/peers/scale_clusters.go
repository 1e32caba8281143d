package main

import (
	"context"
	"fmt"
	"slices"
	"sync/atomic"
	"time"

	adminv1 "github.com/ringfort/ringfort/api/admin/v1"
	"github.com/ringfort/ringfort/cluster/local"
	"github.com/ringfort/ringfort/internal/clock"
	"github.com/ringfort/ringfort/shardmap"
)

const (
	controlName = "control"
	// throttledElectionTimeout keeps the pauses of a small quota from causing elections.
	throttledElectionTimeout = 2 * time.Second
	restTimeout              = 15 * time.Minute
	// formedRest is short, because a new cluster is balanced from the start.
	formedRest = 4 * time.Second
)

// clusters are independent clusters that are measured as one system. Clients go to them in turn.
type clusters struct {
	members []system
	dial    dialer // nil for the system's own client
	clients atomic.Int64
}

// dialer opens the client object with some number.
type dialer func(ctx context.Context, s system, number int) (store, error)

func (c *clusters) connect(ctx context.Context) (store, error) {
	n := int(c.clients.Add(1))
	member := c.members[n%len(c.members)]
	if c.dial == nil {
		return member.connect(ctx)
	}
	return c.dial(ctx, member, n/len(c.members))
}

func (c *clusters) pids() (pids []int) {
	for _, member := range c.members {
		pids = append(pids, member.pids()...)
	}
	return pids
}

func (c *clusters) stop() {
	for _, member := range c.members {
		member.stop()
	}
}

func (c *clusters) ringforts() (all []*ringfort) {
	for _, member := range c.members {
		if r, ok := member.(*ringfort); ok {
			all = append(all, r)
		}
	}
	return all
}

// fleetOf returns the control, unless the systems run together, and then the variants of each system.
func (b *scaleBench) fleetOf(kinds []string, nodes int) (fleet []*contender, _ error) {
	variants := b.variants()
	if !b.Together {
		control, err := b.ringfortOf(variants[len(variants)-1], controlName, nodes)
		if err != nil {
			return nil, err
		}
		fleet = append(fleet, control)
	}
	for _, kind := range kinds {
		if kind == "etcd" {
			c, err := b.etcdOf(nodes)
			if err != nil {
				return nil, err
			}
			fleet = append(fleet, c)
			continue
		}
		for _, v := range variants {
			c, err := b.ringfortOf(v, kind, nodes)
			if err != nil {
				return nil, err
			}
			fleet = append(fleet, c)
		}
	}
	return fleet, nil
}

func (b *scaleBench) ringfortOf(v variant, kind string, nodes int) (*contender, error) {
	if b.Cores > 0 {
		v.Flags = append([]string{"--election-timeout=" + throttledElectionTimeout.String()}, v.Flags...)
	}
	copies, formed := 1, controlNodes
	switch kind {
	case controlName:
		copies, nodes = (nodes+1)/controlNodes, controlNodes
	case "new":
		formed = nodes
	}
	start := v.starter(formed)
	if b.Saturate > 0 { // shards=N is then only the beginning
		start = ringfortStarter(local.Config{Nodes: formed, Shards: v.Shards, NodeFlags: v.Flags})
	}
	binary, version, err := v.find(b.Bin)
	return &contender{name: b.nameOf(v, kind, copies*nodes), version: version, binary: binary, keys: b.Keys * nodes,
		reshard: v.Reshard, start: b.starter(start, copies, nodes)}, err
}

func (b *scaleBench) nameOf(v variant, kind string, nodes int) string {
	switch {
	case b.Together && kind == "new":
		return v.Name
	case b.Together:
		return v.Name + " " + kind
	case len(b.Variants) > 1:
		return fmt.Sprint(nodes, " ", v.Name, " ", kind)
	}
	return fmt.Sprint(nodes, " ", kind)
}

func (b *scaleBench) etcdOf(nodes int) (*contender, error) {
	name, flags := "etcd", []string{"--log-level", "error"}
	if !b.Together {
		name = fmt.Sprint(nodes, " etcd")
	}
	if b.Cores > 0 {
		flags = append(flags, "--election-timeout", fmt.Sprint(throttledElectionTimeout.Milliseconds()))
	}
	start := func(_ context.Context, s setup) (system, error) {
		return startEtcdMembers(s, nodes, func(string) []string { return flags })
	}
	binary, version, err := find(b.Bin, "etcd")
	return &contender{name: name, version: versionNumber.FindString(version), binary: binary, keys: b.Keys * nodes,
		start: b.starter(start, 1, nodes)}, err
}

// starter returns the function that starts copies of a cluster, loads them and grows them to a size.
func (b *scaleBench) starter(start func(context.Context, setup) (system, error), copies, nodes int) func(context.Context, setup) (system, error) {
	return func(ctx context.Context, s setup) (_ system, err error) {
		if s.binary, err = b.limited(s); err != nil {
			return nil, err
		}
		c, dir := new(clusters), s.dir
		for i := range copies {
			s.dir = fmt.Sprintf("%s-%d", dir, i)
			member, err := start(ctx, s)
			if err == nil {
				c.members = append(c.members, member)
				err = b.loadAndGrow(ctx, member, nodes)
			}
			if err != nil {
				c.stop()
				return nil, err
			}
		}
		return c, nil
	}
}

func (b *scaleBench) loadAndGrow(ctx context.Context, s system, nodes int) error {
	for _, name := range []func(int) string{key, taggedKey} {
		if err := b.preload(ctx, &contender{system: s, keys: b.Keys * nodes}, name); err != nil {
			return err
		}
	}
	if len(s.pids()) == nodes {
		return nil
	}
	return s.(*ringfort).up(ctx, local.Config{Nodes: nodes})
}

// awaitRest waits until no shard or leader has moved for a while, and describes the layout unless it is etcd's.
func awaitRest(ctx context.Context, c *contender, rest time.Duration) (summary string, _ error) {
	if c.err != nil {
		return "", fmt.Errorf("%s: %w", c.name, c.err)
	}
	ctx, cancel := context.WithTimeout(ctx, restTimeout)
	defer cancel()
	var last []layout
	for changed := time.Now(); ; {
		var now []layout
		for _, r := range c.system.(*clusters).ringforts() {
			status, err := adminv1.NewAdminClient(r.admins[0]).ClusterStatus(ctx, &adminv1.ClusterStatusRequest{})
			if err != nil {
				return "", fmt.Errorf("%s: %w", c.name, err)
			}
			now = append(now, layoutOf(status))
		}
		switch {
		case len(now) == 0:
			return "", nil
		case !slices.Equal(now, last):
			last, changed = now, time.Now()
		case time.Since(changed) >= rest:
			return now[0].summary, nil
		}
		if err := clock.Sleep(ctx, 2*time.Second); err != nil {
			return "", fmt.Errorf("%s: wait until rebalancing has ended: %w", c.name, err)
		}
	}
}

// layout describes where the data shards of a cluster are.
type layout struct{ summary, details string }

func layoutOf(status *adminv1.ClusterStatusResponse) (l layout) {
	sets, led := map[string]bool{}, map[string]uint32{}
	var most uint32
	for _, s := range status.GetShards() {
		record, leader := s.GetRecord(), s.GetLeaderNode()
		if record.GetShard() == uint64(shardmap.SystemShard) {
			continue
		}
		var nodes []string
		for _, r := range record.GetReplicas() {
			nodes = append(nodes, r.GetNodeId())
		}
		slices.Sort(nodes)
		sets[fmt.Sprint(nodes)] = true
		led[leader] += record.GetArc().GetTo() - record.GetArc().GetFrom()
		most = max(most, led[leader])
		l.details += fmt.Sprintln(leader, nodes)
	}
	l.summary = fmt.Sprintf("%d shards on %d sets of nodes, the busiest node leads %.2f times the mean",
		len(status.GetShards())-1, len(sets), float64(most)*float64(len(status.GetNodes()))/shardmap.Slots)
	return l
}
