package controller

import (
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"google.golang.org/protobuf/proto"

	adminv1 "github.com/ringfort/ringfort/api/admin/v1"
	"github.com/ringfort/ringfort/internal/kverr"
	"github.com/ringfort/ringfort/node/control/catalog"
	"github.com/ringfort/ringfort/node/control/placement"
	"github.com/ringfort/ringfort/shardmap"
)

// resharding is a controller that observes two shards on their way to one, and a real catalog.
type resharding struct {
	*observed
	t      *testing.T
	c      *Controller
	system catalog.Catalog
}

func startResharding(t *testing.T) *resharding {
	cluster, leader := newFakeCluster(t), new(fakeLeader)
	r := &resharding{observed: observe(4, 2, 1<<30), t: t, c: cluster.newController(leader), system: catalog.New(leader)}
	r.intent.Reshard = &adminv1.ReshardTarget{Id: 1, Shards: 1, PreviousShards: 2, Nodes: 4, State: adminv1.ReshardState_RESHARD_STATE_RUNNING}
	cluster.must(r.system.ChooseShards(t.Context(), r.intent.Reshard))
	r.c.followReshard(r.intent.Reshard)
	return r
}

// passAfter waits, makes a pass, and returns the number of due steps and what the controller then reports.
func (r *resharding) passAfter(d time.Duration) (due int, progress *adminv1.ReshardProgress) {
	time.Sleep(d)
	measured, m := r.controller(r.t)
	steps, err := r.c.reshard(r.t.Context(), r.system, newPolicy(r.cfg, &measured.loads, r.intent, m, r.status, r.view), m, r.status, false)
	if err == nil {
		progress, err = r.c.LatestReshard(r.t.Context())
	}
	if err != nil {
		r.t.Fatal(err)
	}
	return len(steps), progress
}

func (r *resharding) eachReplica(change func(*adminv1.ReplicaStatus)) {
	for _, s := range r.status.Shards {
		for _, replica := range s.Replicas {
			change(replica)
		}
	}
}

func TestPM12_AReshardWaitsForNodesAndFailsAtLimits(t *testing.T) {
	for name, tc := range map[string]struct {
		change func(*resharding)
		due    int
		reason string
		fails  bool
	}{
		"nothing in the way": {func(*resharding) {}, 1, "", false},
		"the data has grown": {func(r *resharding) { r.cfg.SplitBytes = 3 << 29 }, 0, "together would hold about 2.0 GiB", true},
		"ephemeral keys": {func(r *resharding) {
			r.eachReplica(func(s *adminv1.ReplicaStatus) { s.EphemeralPercent = 25 })
		}, 0, "50% of a small shard's limit of ephemeral keys", true},
		"request results": {func(r *resharding) {
			r.eachReplica(func(s *adminv1.ReplicaStatus) { s.RequestsPercent = 30 })
		}, 0, "60% of a small shard's limit of request results", true},
		"no room for a copy": {func(r *resharding) { r.spec.Records[1].Replicas[2].Node = nodeID(3) }, 0, "n3 has no room for the 1.0 GiB of shard 3", true},
		"the merge is refused": {func(r *resharding) {
			r.c.changes.failed = map[shardmap.ShardID]error{2: kverr.New(kverr.Conflict, "their times differ")}
		}, 1, "their times differ", true},
		"the merge has timed out": {func(r *resharding) {
			r.c.changes.failed = map[shardmap.ShardID]error{2: kverr.New(kverr.Deadline, "no answer")}
		}, 1, "no answer", false},
		"a node is cordoned": {func(r *resharding) {
			r.view.Nodes[1].Condition, r.spec.Nodes[1].CordonedUntil = placement.Unfit, 1
		}, 0, "n1, which is cordoned", false},
		"a size is unknown": {func(r *resharding) {
			r.eachReplica(func(s *adminv1.ReplicaStatus) { s.DataBytes = nil })
		}, 0, "shard 2 has no leader, or", false},
	} {
		synctest.Test(t, func(t *testing.T) {
			r := startResharding(t)
			tc.change(r)
			r.passAfter(0)
			due, progress := r.passAfter(failAfter - time.Second)
			if waits := progress.GetWaits(); due != tc.due || !strings.Contains(waits, tc.reason) || (waits == "") != (tc.reason == "") {
				t.Errorf("%s: %d steps are due, and the progress is %v", name, due, progress)
			}
			if waitsForNodes := tc.due == 0 && !tc.fails; r.c.timers.reshard.advances() == waitsForNodes {
				t.Errorf("%s: rebalancing should resume only if the reshard waits for nodes", name)
			}
			_, progress = r.passAfter(time.Second)
			if target := progress.GetTarget(); runs(target) == tc.fails || tc.fails && !strings.Contains(target.GetFailure(), tc.reason) {
				t.Errorf("%s: the target is %v in the end", name, target)
			}
		})
	}
}

func TestPM11_AReshardIsDoneOnlyWhenTheLeadersConfirmTheMap(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := startResharding(t)
		r.intent.Reshard.Shards = 2
		r.status.Shards[1].Replicas[0].ArcEpoch++ // a split toward an earlier target
		if _, progress := r.passAfter(0); !runs(progress.GetTarget()) {
			t.Errorf("with a split that the map lacks, the progress is %v", progress)
		}
		r.status.Shards[1].Replicas[0].ArcEpoch--
		if _, progress := r.passAfter(0); progress.GetTarget().GetState() != adminv1.ReshardState_RESHARD_STATE_DONE {
			t.Errorf("the progress is %v", progress)
		}
	})
}

func TestPM11_AnOldPassDoesNotEndANewerReshard(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := startResharding(t)
		newer := proto.CloneOf(r.intent.Reshard)
		newer.Id++
		if err := r.system.ChooseShards(t.Context(), newer); err != nil {
			t.Fatal(err)
		}
		r.intent.Reshard.Shards = 2
		if _, progress := r.passAfter(0); !proto.Equal(progress.GetTarget(), newer) {
			t.Errorf("the progress is %v", progress)
		}
	})
}

func TestPM11_AReshardReplacesEarlierDecisions(t *testing.T) {
	r := startResharding(t)
	for _, tc := range []struct {
		target *adminv1.ReshardTarget
		want   catalog.ShardIntent
	}{
		{&adminv1.ReshardTarget{Shards: 1, Nodes: 4}, catalog.ShardIntent{Formed: 1, HeldUpTo: 4, Few: true}},
		{&adminv1.ReshardTarget{Shards: 40, Nodes: 4}, catalog.ShardIntent{Formed: 40, HeldUpTo: 4}},
		{&adminv1.ReshardTarget{Shards: 8, Nodes: 4, Automatic: true}, catalog.ShardIntent{Formed: 6}},
		{&adminv1.ReshardTarget{Shards: 1, Nodes: 4, Automatic: true}, catalog.ShardIntent{Formed: 1, HeldUpTo: 3, Few: true}},
	} {
		r.c.wantShards(t.Context(), r.system, 3)
		if err := r.system.HoldShards(t.Context(), 9); err != nil {
			t.Fatal(err)
		}
		if err := r.system.ChooseShards(t.Context(), tc.target); err != nil {
			t.Fatal(err)
		}
		got, err := r.system.ShardIntent(t.Context())
		if got.Reshard = nil; err != nil || got != tc.want {
			t.Errorf("after %v, the intent is %+v (%v)", tc.target, got, err)
		}
	}
}

func TestAReshardWarnsIfTransactionsMayExceedTheirShards(t *testing.T) {
	o := observe(65, 6, 0)
	_, m := o.controller(t)
	for _, target := range []*adminv1.ReshardTarget{{Shards: 128}, {Shards: 129}, {Shards: 130, Automatic: true}} {
		warnings := strings.Join(reshardWarnings(target, m, o.cfg), "; ")
		if strings.Contains(warnings, "more than 128 shards, a transaction") != (target.Shards > 128) {
			t.Errorf("%v: the warnings are %q", target, warnings)
		}
	}
}
