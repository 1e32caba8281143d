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

// fleetOf returns the control, which is of the last variant, and then the variants of one system.
func (b *scaleBench) fleetOf(systemKind string, nodes int) ([]*contender, error) {
	fleet := []*contender{nil}
	for _, v := range b.variants() {
		v.Flags = append([]string{"--election-timeout=" + throttledElectionTimeout.String()}, v.Flags...)
		binary, version, err := v.find(b.Bin)
		if err != nil {
			return nil, err
		}
		of := func(kind string, copies, formed, grown int) *contender {
			if len(b.Variants) > 1 {
				kind = v.Name + " " + kind
			}
			return &contender{name: fmt.Sprint(copies*grown, " ", kind), version: version, binary: binary, keys: b.Keys * grown,
				start: b.starter(v.starter(formed), copies, grown)}
		}
		fleet[0] = of(controlName, (nodes+1)/controlNodes, controlNodes, controlNodes)
		switch systemKind {
		case "new":
			fleet = append(fleet, of(systemKind, 1, nodes, nodes))
		case "grown":
			fleet = append(fleet, of(systemKind, 1, controlNodes, nodes))
		}
	}
	if systemKind != "etcd" {
		return fleet, nil
	}
	binary, version, err := find(b.Bin, "etcd")
	start := func(_ context.Context, s setup) (system, error) {
		return startEtcdMembers(s, nodes, func(string) []string {
			return []string{"--log-level", "error", "--election-timeout", fmt.Sprint(throttledElectionTimeout.Milliseconds())}
		})
	}
	return append(fleet, &contender{name: fmt.Sprint(nodes, " etcd"), version: versionNumber.FindString(version), binary: binary,
		keys: b.Keys * nodes, start: b.starter(start, 1, nodes)}), err
}

// starter returns the function that starts copies of a cluster, loads them and grows them to a size.
func (b *scaleBench) starter(start func(context.Context, setup) (system, error), copies, nodes int) func(context.Context, setup) (system, error) {
	return func(ctx context.Context, s setup) (system, error) {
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

// awaitRest waits until no shard or leader has moved for a while, and adds the layout to the version.
func (b *scaleBench) awaitRest(ctx context.Context, c *contender, rest time.Duration) error {
	if c.err != nil {
		return fmt.Errorf("%s: %w", c.name, c.err)
	}
	ctx, cancel := context.WithTimeout(ctx, restTimeout)
	defer cancel()
	var last []layout
	for changed := time.Now(); ; {
		var now []layout
		for _, r := range c.system.(*clusters).ringforts() {
			status, err := adminv1.NewAdminClient(r.admins[0]).ClusterStatus(ctx, &adminv1.ClusterStatusRequest{})
			if err != nil {
				return fmt.Errorf("%s: %w", c.name, err)
			}
			now = append(now, layoutOf(status))
		}
		switch {
		case len(now) == 0:
			return nil
		case !slices.Equal(now, last):
			last, changed = now, time.Now()
		case time.Since(changed) >= rest:
			c.version += ", " + now[0].summary
			return nil
		}
		if err := clock.Sleep(ctx, 2*time.Second); err != nil {
			return fmt.Errorf("%s: wait until rebalancing has ended: %w", c.name, err)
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
