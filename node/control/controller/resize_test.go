package controller

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"google.golang.org/protobuf/proto"

	adminv1 "github.com/ringfort/ringfort/api/admin/v1"
	kvv1 "github.com/ringfort/ringfort/api/kv/v1"
	peerv1 "github.com/ringfort/ringfort/api/peer/v1"
	"github.com/ringfort/ringfort/api/wire"
	"github.com/ringfort/ringfort/node/control/catalog"
	"github.com/ringfort/ringfort/node/control/placement"
	"github.com/ringfort/ringfort/raftstore/storage/diskspace"
	"github.com/ringfort/ringfort/shardmap"
)

func TestWhichShardIsTooLarge(t *testing.T) {
	for name, tc := range map[string]struct {
		slots                shardmap.Slot
		bytes, before, limit uint64
		want                 bool
	}{
		"at the limit":            {10, 100, 50, 100, false},
		"above it":                {10, 101, 50, 100, true},
		"no limit":                {10, 500, 250, 0, false},
		"one slot":                {1, 500, 0, 100, false},
		"nearly all in its last":  {10, 500, 20, 100, false},
		"nearly all in its first": {10, 500, 490, 100, false},
	} {
		rec := shardmap.Record{Arc: shardmap.Arc{From: 5, To: 5 + tc.slots}}
		if got := tooLarge(rec, &peerv1.PrepareSplitResponse{Bytes: tc.bytes, Before: tc.before}, tc.limit); got != tc.want {
			t.Errorf("%s: %t", name, got)
		}
	}
}

// observed is what a pass sees of a healthy cluster whose shards are all on the first three nodes and
// led by the first.
type observed struct {
	cfg    Settings
	intent catalog.ShardIntent
	spec   shardmap.MapSpec
	status *adminv1.ClusterStatusResponse
	view   placement.View
}

func nodeID(i int) shardmap.NodeID { return shardmap.NodeID(fmt.Sprintf("%040x", i+1)) }

func observe(nodes, shards int, bytes uint64) *observed {
	o := &observed{
		cfg: Settings{Balance: true, SplitBytes: 64 << 30}, intent: catalog.ShardIntent{Formed: 6},
		spec:   shardmap.MapSpec{ClusterID: "test", Epoch: 1, ReplicationFactor: 3, Level: shardmap.NewestLevel},
		status: &adminv1.ClusterStatusResponse{}, view: placement.View{Factor: 3, Even: true},
	}
	for i := range nodes {
		o.spec.Nodes = append(o.spec.Nodes, shardmap.Node{ID: nodeID(i), Name: fmt.Sprint("n", i), Address: fmt.Sprintf("n%d.test:1", i)})
		o.view.Nodes = append(o.view.Nodes, placement.Node{ID: nodeID(i)})
		o.status.Nodes = append(o.status.Nodes, &adminv1.NodeSummary{
			Node: &kvv1.NodeInfo{Id: string(nodeID(i))}, Reachable: true, Phase: PhaseServing, Disk: &adminv1.DiskUsage{SpaceLevel: diskspace.OK.String()},
		})
	}
	for i, arc := range append([]shardmap.Arc{shardmap.SystemArc}, shardmap.Arcs(shards)...) {
		rec := shardmap.Record{Shard: shardmap.ShardID(i + 1), Arc: arc, ArcEpoch: 1, MemberEpoch: 1}
		s := &adminv1.ShardSummary{LeaderNode: string(nodeID(0)), Ready: true}
		for n := range 3 {
			r := shardmap.Replica{ID: shardmap.ReplicaID(3*i + n + 1), Node: nodeID(n), Role: shardmap.Voter}
			rec.Replicas = append(rec.Replicas, r)
			s.Replicas = append(s.Replicas, &adminv1.ReplicaStatus{Replica: uint64(r.ID), NodeId: string(r.Node), ArcEpoch: 1, DataBytes: proto.Uint64(bytes), CaughtUp: new(true)})
		}
		s.Record = wire.RecordToProto(rec)
		o.spec.Records, o.status.Shards = append(o.spec.Records, rec), append(o.status.Shards, s)
	}
	return o
}

// controller returns a controller that has measured the cluster, without a sample of its load.
func (o *observed) controller(t *testing.T) (*Controller, *shardmap.Map) {
	m, err := shardmap.NewMap(o.spec)
	if err != nil {
		t.Fatal(err)
	}
	c := New(Config{}, nil, nil) // sizes in the status need no call
	c.settings = o.cfg
	c.loads.looked = time.Now()
	c.measure(t.Context(), m, o.status)
	return c, m
}

func formedWithOne(o *observed) { o.intent = catalog.ShardIntent{Formed: 1, HeldUpTo: 3, Few: true} }

func TestPM9_SettingsAndOperatorsBoundThePolicy(t *testing.T) {
	for name, tc := range map[string]struct {
		nodes, shards int
		bytes         uint64
		change        func(*observed)
		want          string
	}{
		"at rest":           {3, 6, 0, nil, ""},
		"grown":             {4, 6, 0, nil, "split split"},
		"formed with few":   {4, 2, 0, func(o *observed) { o.intent = catalog.ShardIntent{Formed: 2, HeldUpTo: 4, Few: true} }, ""},
		"grown out of few":  {5, 2, 0, func(o *observed) { o.intent = catalog.ShardIntent{Formed: 2, HeldUpTo: 4, Few: true} }, "split split"},
		"--balance off":     {4, 6, 0, func(o *observed) { o.cfg.Balance = false }, ""},
		"--split-bytes 0":   {4, 6, 0, func(o *observed) { o.cfg.SplitBytes = 0 }, ""},
		"replaced, drained": {4, 6, 0, func(o *observed) { o.view.Nodes[3].Condition = placement.Leaving }, ""},
		"replaced, dead":    {4, 6, 0, func(o *observed) { o.view.Nodes[3].Condition = placement.Closed }, ""},
		"a replica is down": {5, 6, 0, func(o *observed) { o.status.Shards[2].Replicas = o.status.Shards[2].Replicas[1:] }, "split split split"},

		"one, and a spare node":     {4, 1, 0, formedWithOne, ""},
		"one, and two more nodes":   {5, 1, 0, formedWithOne, "split"},
		"back to one, spare node":   {4, 2, 0, formedWithOne, "merge"},
		"merged to one, spare node": {4, 1, 0, func(o *observed) { o.intent.HeldUpTo = 3 }, ""},

		"four per node":            {3, 12, 0, nil, ""},
		"more":                     {3, 13, 0, nil, "merge"},
		"more, of 1 GiB":           {3, 300, 1 << 30, nil, "merge"},
		"more, near the limit":     {3, 13, 17 << 30, nil, ""},
		"more, by an operator":     {3, 13, 0, func(o *observed) { o.intent.Added = 1 }, ""},
		"more, from the start":     {3, 64, 0, func(o *observed) { o.intent.Formed = 64 }, ""},
		"more, --split-bytes 0":    {3, 13, 0, func(o *observed) { o.cfg.SplitBytes = 0 }, ""},
		"a member is not removed":  {4, 16, 0, func(o *observed) { o.view.Nodes[3].Condition = placement.Leaving }, ""},
		"their node is not open":   {3, 13, 0, func(o *observed) { o.view.Nodes[2].Condition = placement.Closed }, ""},
		"another node is not open": {4, 17, 0, func(o *observed) { o.view.Nodes[3].Condition = placement.Closed }, "merge"},
		"back to few":              {3, 3, 0, func(o *observed) { o.intent = catalog.ShardIntent{Formed: 2, HeldUpTo: 3, Few: true} }, "merge"},
	} {
		o := observe(tc.nodes, tc.shards, tc.bytes)
		if tc.change != nil {
			tc.change(o)
		}
		c, m := o.controller(t)
		p := newPolicy(o.cfg, &c.loads, o.intent, m, o.status, o.view)
		var kinds []string
		for _, ch := range slices.Concat(p.splitsForNodes(), p.mergeExcess(nil), p.mergeBack(nil)) {
			if p.changeable(ch.left.Shard) {
				kinds = append(kinds, string(ch.kind))
			}
		}
		if got := strings.Join(kinds, " "); got != tc.want {
			t.Errorf("%s: %q, want %q", name, got, tc.want)
		}
	}
}
