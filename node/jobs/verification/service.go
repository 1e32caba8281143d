package verification

import (
	"context"
	"fmt"
	"log/slog"
	"slices"
	"strings"
	"sync"
	"time"

	adminv1 "github.com/ringfort/ringfort/api/admin/v1"
	"github.com/ringfort/ringfort/cluster/verify"
	"github.com/ringfort/ringfort/internal/wake"
	"github.com/ringfort/ringfort/node/config"
	"github.com/ringfort/ringfort/node/config/settings"
	"github.com/ringfort/ringfort/node/control/catalog"
	"github.com/ringfort/ringfort/node/control/controller"
	"github.com/ringfort/ringfort/node/control/registry"
	"github.com/ringfort/ringfort/node/jobs/verification/scrub"
	"github.com/ringfort/ringfort/node/membership/maps"
	"github.com/ringfort/ringfort/node/membership/replicas"
	"github.com/ringfort/ringfort/node/peers"
	"github.com/ringfort/ringfort/raftstore/state"
	storeverify "github.com/ringfort/ringfort/raftstore/views/verify"
	"github.com/ringfort/ringfort/shardmap"
)

// Verifier compares replicas and records the results. It implements scrub.Catalog.
type Verifier struct {
	Self       shardmap.Node
	Maps       *maps.Holder
	Replicas   *replicas.Local
	Verifier   *storeverify.Verifier
	Results    *Results
	Controller *controller.Controller
	Settings   *settings.Live
	Pool       *peers.Pool
	Status     func(context.Context) *adminv1.ClusterStatusResponse
	Now        func() time.Time
	Logger     *slog.Logger
}

// Run compares replicas in the background.
func (v *Verifier) Run(ctx context.Context) {
	dial := func(ctx context.Context, node string) (adminv1.AdminClient, func(), error) {
		ctx, cancel := context.WithTimeout(ctx, peers.StatusTimeout)
		defer cancel()
		conn, release, err := v.Pool.Fresh(ctx, shardmap.NodeID(node))
		return adminv1.NewAdminClient(conn), release, err
	}
	changed := make(chan struct{}, 1)
	v.Settings.Subscribe(func(before, now *config.Config) {
		if now.VerifyInterval != before.VerifyInterval || now.VerifyRate != before.VerifyRate {
			wake.Up(changed)
		}
	})
	for ctx.Err() == nil { // a new scrubber continues from the progress that the last one recorded
		cfg := v.Settings.Current()
		least, most := cfg.VerifyRates()
		scrubber := scrub.Scrubber{
			Catalog: v, Replicas: func(rate uint64) verify.Replicas { return verify.Remote{Dial: dial, BytesPerSecond: rate} },
			Interval: cfg.VerifyInterval, Rate: uint64(least), MaxRate: uint64(most), Now: v.Now, Logger: v.Logger,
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

// Candidates implements scrub.Catalog.
func (v *Verifier) Candidates(ctx context.Context) (candidates []scrub.Candidate) {
	recorded := v.Results.recorded()
	if recorded.Latest == nil {
		return nil
	}
	for _, s := range v.Status(ctx).GetShards() {
		shard, members := verify.Shard{ID: s.GetRecord().GetShard(), Leader: s.GetLeaderNode()}, s.GetRecord().GetReplicas()
		shard.From, shard.To = s.GetRecord().GetArc().GetFrom(), s.GetRecord().GetArc().GetTo()
		for _, member := range members {
			if controller.Runs(s, member.GetId()) {
				shard.Replicas = append(shard.Replicas, verify.Replica{ID: member.GetId(), NodeID: member.GetNodeId()})
			}
		}
		if id := shardmap.ShardID(shard.ID); s.GetReady() && verifiable(id, len(members)) && len(shard.Replicas) == len(members) {
			c := scrub.Candidate{Shard: shard, Last: recorded.Latest[id], Pass: recorded.Passes[id]}
			for _, r := range s.GetReplicas() {
				c.DiskBytes = max(c.DiskBytes, r.GetDataBytes())
			}
			candidates = append(candidates, c)
		}
	}
	return candidates
}

// Record implements scrub.Catalog. It keeps no records of shards that no longer exist.
func (v *Verifier) Record(ctx context.Context, results []*adminv1.Verification, passes []*adminv1.VerificationPass) error {
	system, err := v.Controller.Lead()
	if err != nil {
		return err
	}
	before, m := v.Results.Latest(), v.Maps.Map()
	ops := v.passOps(results, passes)
	var changed []*adminv1.Verification
	for _, result := range results {
		shard := shardmap.ShardID(result.GetShard())
		result.UnixUs = uint64(v.Now().UnixMicro())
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
	return v.Results.Load(system.Scan)
}

// overtaken reports whether a difference was recorded while a pass that found none was under way.
// The pass may have compared those slots before they differed, so only a later one can clear it.
func overtaken(result, last *adminv1.Verification) bool {
	began, found := result.GetBeganUnixUs(), last.GetUnixUs()
	return !result.GetDifferent() && last.GetDifferent() && began > 0 && began < found && found <= result.GetUnixUs()
}

// passOps stores passes, and deletes those that a result ends or whose shard no longer exists.
func (v *Verifier) passOps(results []*adminv1.Verification, passes []*adminv1.VerificationPass) (ops []state.Op) {
	m := v.Maps.Map()
	for shard := range v.Results.recorded().Passes {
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
func (v *Verifier) announce(ctx context.Context, system catalog.Catalog, result *adminv1.Verification) {
	event := &adminv1.Event{Kind: catalog.EventConsistent, Shard: result.GetShard()}
	if result.GetDifferent() {
		var suspects []string
		for _, id := range result.GetSuspectNodes() {
			suspects = append(suspects, v.Controller.NameOf(shardmap.NodeID(id)))
		}
		event.Kind, event.Detail = catalog.EventInconsistent, "no majority agrees"
		if len(suspects) > 0 {
			event.Detail = fmt.Sprintf("the majority disagrees with %s", strings.Join(suspects, ", "))
		}
		v.Logger.Error("the replicas of a shard differ; see kvctl cluster status", "shard", event.Shard, "index", result.GetIndex(), "suspects", suspects)
	}
	v.Controller.RecordEvent(ctx, system, event)
}

// RecordVerification implements adminv1.AdminServer.
func (v *Verifier) RecordVerification(ctx context.Context, req *adminv1.RecordVerificationRequest) (*adminv1.RecordVerificationResponse, error) {
	if err := v.Record(ctx, req.GetVerifications(), nil); err != nil {
		return nil, err
	}
	return &adminv1.RecordVerificationResponse{}, nil
}
