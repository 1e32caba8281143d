package node

import (
	"context"
	"fmt"
	"math"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	adminv1 "github.com/ringfort/ringfort/api/admin/v1"
	"github.com/ringfort/ringfort/cluster/verify"
	"github.com/ringfort/ringfort/internal/feature"
	"github.com/ringfort/ringfort/internal/wake"
	"github.com/ringfort/ringfort/node/catalog"
	"github.com/ringfort/ringfort/node/config"
	"github.com/ringfort/ringfort/node/controller"
	"github.com/ringfort/ringfort/node/registry"
	"github.com/ringfort/ringfort/node/verification/scrub"
	"github.com/ringfort/ringfort/raftstore/state"
	"github.com/ringfort/ringfort/shardmap"
)

// verifications keeps the results of replica comparisons in the system shard, and a copy in memory
// for the status and the metrics. It implements scrub.Catalog.
type verifications struct {
	n       *Node
	loading sync.Mutex // keeps an older view from replacing a newer one
	cached  atomic.Pointer[registry.Verified]
}

// run compares replicas in the background.
func (v *verifications) run(ctx context.Context) {
	n := v.n
	dial := func(ctx context.Context, node string) (adminv1.AdminClient, func(), error) {
		ctx, cancel := context.WithTimeout(ctx, statusTimeout)
		defer cancel()
		conn, release, err := n.pool.Fresh(ctx, shardmap.NodeID(node))
		return adminv1.NewAdminClient(conn), release, err
	}
	changed := make(chan struct{}, 1)
	n.settings.Subscribe(func(before, now *config.Config) {
		if now.VerifyInterval != before.VerifyInterval || now.VerifyRate != before.VerifyRate {
			wake.Up(changed)
		}
	})
	for ctx.Err() == nil { // a new scrubber continues from the progress that the last one recorded
		cfg := n.settings.Current()
		scrubber := scrub.Scrubber{
			Catalog: v, Replicas: verify.Remote{Dial: dial, BytesPerSecond: uint64(cfg.VerifyRate)},
			Interval: cfg.VerifyInterval, Rate: uint64(cfg.VerifyRate), Now: n.now, Logger: n.log,
		}
		current, stop := context.WithCancel(ctx)
		var running sync.WaitGroup
		running.Go(func() { scrubber.Run(current) })
		select {
		case <-changed:
		case <-ctx.Done():
		}
		stop()
		running.Wait()
	}
}

// load refreshes the copy in memory.
func (v *verifications) load(system catalog.Catalog) error {
	v.loading.Lock()
	defer v.loading.Unlock()
	latest, err := registry.Verifications(system.Scan)
	if err == nil {
		v.cached.Store(&latest)
	}
	return err
}

// recorded returns the copy in memory. Its maps are nil unless this node leads the system shard.
func (v *verifications) recorded() registry.Verified {
	cached := v.cached.Load()
	if _, err := v.n.controller.Lead(); err != nil || cached == nil {
		return registry.Verified{}
	}
	return *cached
}

// latest returns the results by shard, or nil unless this node leads the system shard.
func (v *verifications) latest() map[shardmap.ShardID]*adminv1.Verification {
	return v.recorded().Latest
}

// divergences lists the current shards whose replicas differ.
func (v *verifications) divergences() (different []*adminv1.Verification) {
	latest := v.latest()
	for _, rec := range v.n.maps.Map().Records() {
		if latest[rec.Shard].GetDifferent() {
			different = append(different, latest[rec.Shard])
		}
	}
	return different
}

// verifiable reports whether background verification has anything to compare in a shard. A single
// replica has no other to differ from, but its key index can differ from its data.
func verifiable(shard shardmap.ShardID, replicas, level int) bool {
	return replicas > 1 || feature.KeyIndex.EnabledAt(level) && shard != shardmap.SystemShard
}

// oldestAge is the age in seconds of the oldest result of a verifiable shard, or NaN without one.
func (v *verifications) oldestAge() float64 {
	var ages []float64
	latest, m := v.latest(), v.n.maps.Map()
	for _, rec := range m.Records() {
		if last := latest[rec.Shard]; last != nil && verifiable(rec.Shard, len(rec.Replicas), m.Level()) {
			ages = append(ages, v.n.now().Sub(time.UnixMicro(int64(last.GetUnixUs()))).Seconds())
		}
	}
	if len(ages) == 0 {
		return math.NaN()
	}
	return slices.Max(ages)
}

// Candidates implements scrub.Catalog.
func (v *verifications) Candidates(ctx context.Context) (candidates []scrub.Candidate) {
	recorded := v.recorded()
	level := v.n.maps.Map().Level()
	if recorded.Latest == nil || !feature.Verification.EnabledAt(level) { // earlier releases ignore the rate limit
		return nil
	}
	for _, s := range v.n.clusterStatus(ctx).GetShards() {
		shard, members := verify.Shard{ID: s.GetRecord().GetShard(), Leader: s.GetLeaderNode()}, s.GetRecord().GetReplicas()
		if feature.SlotRanges.EnabledAt(level) {
			shard.From, shard.To = s.GetRecord().GetArc().GetFrom(), s.GetRecord().GetArc().GetTo()
		}
		for _, member := range members {
			if controller.Runs(s, member.GetId()) {
				shard.Replicas = append(shard.Replicas, verify.Replica{ID: member.GetId(), NodeID: member.GetNodeId()})
			}
		}
		if id := shardmap.ShardID(shard.ID); s.GetReady() && verifiable(id, len(members), level) && len(shard.Replicas) == len(members) {
			candidates = append(candidates, scrub.Candidate{Shard: shard, Last: recorded.Latest[id], Pass: recorded.Passes[id]})
		}
	}
	return candidates
}

// Record implements scrub.Catalog. It keeps no records of shards that no longer exist.
func (v *verifications) Record(ctx context.Context, results []*adminv1.Verification, passes []*adminv1.VerificationPass) error {
	system, err := v.n.controller.Lead()
	if err != nil {
		return err
	}
	before, m := v.latest(), v.n.maps.Map()
	ops := v.passOps(results, passes)
	var changed []*adminv1.Verification
	for _, result := range results {
		shard := shardmap.ShardID(result.GetShard())
		result.UnixUs = v.n.deps.Clock.WallMicros()
		if _, known := m.Shard(shard); !known || overtaken(result, before[shard]) {
			continue
		}
		entry := registry.VerificationEntry(result)
		ops = append(ops, state.Op{Kind: state.OpPut, Key: entry.Key, Value: entry.Value})
		if result.GetDifferent() != before[shard].GetDifferent() {
			changed = append(changed, result)
		}
	}
	for shard := range before {
		if _, known := m.Shard(shard); !known {
			ops = append(ops, state.Op{Kind: state.OpDelete, Key: registry.VerificationKey(shard)})
		}
	}
	if len(ops) == 0 {
		return nil
	}
	if err := system.Propose(ctx, ops); err != nil {
		return err
	}
	for _, result := range changed {
		v.announce(ctx, system, result)
	}
	return v.load(system)
}

// overtaken reports whether a difference was recorded while a pass that found none was under way.
// The pass may have compared those slots before they differed, so only a later one can clear it.
func overtaken(result, last *adminv1.Verification) bool {
	began, found := result.GetBeganUnixUs(), last.GetUnixUs()
	return !result.GetDifferent() && last.GetDifferent() && began > 0 && began < found && found <= result.GetUnixUs()
}

// passOps stores passes, and deletes those that a result ends or whose shard no longer exists.
func (v *verifications) passOps(results []*adminv1.Verification, passes []*adminv1.VerificationPass) (ops []state.Op) {
	m := v.n.maps.Map()
	for shard := range v.recorded().Passes {
		_, known := m.Shard(shard)
		if !known || slices.ContainsFunc(results, func(r *adminv1.Verification) bool { return r.GetShard() == uint64(shard) }) {
			ops = append(ops, state.Op{Kind: state.OpDelete, Key: registry.PassKey(shard)})
		}
	}
	for _, pass := range passes { // after the deletions, because a pass continues after a difference
		entry := registry.PassEntry(pass)
		ops = append(ops, state.Op{Kind: state.OpPut, Key: entry.Key, Value: entry.Value})
	}
	return ops
}

// announce reports that the replicas of a shard have started or stopped to differ.
func (v *verifications) announce(ctx context.Context, system catalog.Catalog, result *adminv1.Verification) {
	event := &adminv1.Event{Kind: catalog.EventConsistent, Shard: result.GetShard()}
	if result.GetDifferent() {
		var suspects []string
		for _, id := range result.GetSuspectNodes() {
			suspects = append(suspects, v.n.controller.NameOf(shardmap.NodeID(id)))
		}
		event.Kind, event.Detail = catalog.EventInconsistent, "no majority agrees"
		if len(suspects) > 0 {
			event.Detail = fmt.Sprintf("the majority disagrees with %s", strings.Join(suspects, ", "))
		}
		v.n.log.Error("the replicas of a shard differ; see kvctl cluster status", "shard", event.Shard, "index", result.GetIndex(), "suspects", suspects)
	}
	v.n.controller.RecordEvent(ctx, system, event)
}

// RecordVerification implements adminv1.AdminServer.
func (s adminService) RecordVerification(ctx context.Context, req *adminv1.RecordVerificationRequest) (*adminv1.RecordVerificationResponse, error) {
	if err := s.n.verifications.Record(ctx, req.GetVerifications(), nil); err != nil {
		return nil, err
	}
	return &adminv1.RecordVerificationResponse{}, nil
}
