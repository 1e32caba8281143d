package controller

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/dustin/go-humanize"
	"google.golang.org/protobuf/proto"

	adminv1 "github.com/ringfort/ringfort/api/admin/v1"
	"github.com/ringfort/ringfort/internal/clock"
	"github.com/ringfort/ringfort/internal/kverr"
	"github.com/ringfort/ringfort/internal/wake"
	"github.com/ringfort/ringfort/node/control/catalog"
	"github.com/ringfort/ringfort/node/control/placement"
	"github.com/ringfort/ringfort/node/membership/formation"
	"github.com/ringfort/ringfort/raftstore/txn"
	"github.com/ringfort/ringfort/shardmap"
)

// This file checks and stores the target of a reshard (docs/design/sharding.md). reshard.go carries it out.

// Reshard sets the number of data shards. [Controller.Run] then splits and merges them.
func (c *Controller) Reshard(ctx context.Context, req *adminv1.ReshardRequest) (*adminv1.ReshardResponse, error) {
	if err := checkReshardRequest(req); err != nil {
		return nil, err
	}
	system, err := c.Lead()
	if err != nil {
		return nil, err
	}
	if req.GetCancel() {
		progress, err := c.cancelReshard(ctx, system)
		return &adminv1.ReshardResponse{Progress: progress}, err
	}
	latest, err := system.Reshard(ctx)
	if err != nil {
		return nil, err
	}
	target := latest // a repeated command interrupts nothing
	if !runs(latest) || latest.GetAutomatic() != req.GetAutomatic() || !req.GetAutomatic() && latest.GetShards() != req.GetShards() {
		if target, err = c.chooseTarget(ctx, req); err != nil {
			return nil, err
		}
	}
	if target != latest && !req.GetDryRun() {
		if err := c.beginReshard(ctx, target); err != nil {
			return nil, err
		}
	}
	m := c.cluster.Map()
	return &adminv1.ReshardResponse{Progress: progressOf(target, m), Warnings: reshardWarnings(target, m, c.cfg.Settings())}, nil
}

func checkReshardRequest(req *adminv1.ReshardRequest) error {
	switch n := req.GetShards(); {
	case req.GetCancel() && (n > 0 || req.GetAutomatic() || req.GetDryRun()):
		return kverr.New(kverr.Invalid, "canceling a reshard takes no number of shards, and has no dry run")
	case req.GetAutomatic() && n > 0:
		return kverr.New(kverr.Invalid, "a reshard takes either a number of shards or the automatic one")
	case !req.GetCancel() && !req.GetAutomatic() && (n < 1 || n > placement.MaxShards):
		return kverr.New(kverr.Invalid, "cannot reshard to %d shards: the number must be between 1 and %d", n, placement.MaxShards)
	}
	return nil
}

// chooseTarget returns the target for a request, unless the data or the tables forbid it (PM12).
func (c *Controller) chooseTarget(ctx context.Context, req *adminv1.ReshardRequest) (*adminv1.ReshardTarget, error) {
	if c.cluster.Map().Restoring() != "" {
		return nil, kverr.New(kverr.Conflict, "cannot reshard during a restore, because the size of the data is not known yet: finish or abandon the restore first")
	}
	m, shards, err := c.awaitContents(ctx)
	if err != nil {
		return nil, err
	}
	n := int(req.GetShards())
	if req.GetAutomatic() {
		staying := slices.DeleteFunc(slices.Clone(m.Nodes()), func(node shardmap.Node) bool { return node.Draining })
		n = formation.DefaultShards(len(staying), m.ReplicationFactor(), 0)
	}
	target := &adminv1.ReshardTarget{
		Shards: uint32(n), Automatic: req.GetAutomatic(), PreviousShards: uint32(len(shards)), Nodes: uint32(len(m.Nodes())),
		State: adminv1.ReshardState_RESHARD_STATE_RUNNING,
	}
	splitBytes := uint64(c.cfg.Settings().SplitBytes)
	overfull, found := placement.Overfull(shards, n, splitBytes)
	if !found {
		return target, nil
	}
	intent, err := c.shardIntent(ctx)
	if err != nil {
		return nil, err
	}
	// A cluster that is meant to have one shard must not become one that is meant to have several.
	if req.GetAutomatic() && (n > 1 || intent.Formed > 1) { // a new cluster would have been split beyond that number too
		target.Shards = target.PreviousShards
		target.State = adminv1.ReshardState_RESHARD_STATE_DONE
		return target, nil
	}
	next := "no larger number fits either"
	if fewest := placement.FewestShards(shards, n+1, splitBytes); fewest > 0 {
		next = fmt.Sprintf("the next number that fits is %d", fewest)
	}
	return nil, kverr.New(kverr.Conflict, "cannot reshard to %s: the shard with slots %d to %d would %s; %s",
		countShards(n), overfull.Arc.From, overfull.Arc.To-1, describeExcess(overfull, splitBytes), next)
}

func (c *Controller) shardIntent(ctx context.Context) (catalog.ShardIntent, error) {
	system, err := c.Lead()
	if err != nil {
		return catalog.ShardIntent{}, err
	}
	return system.ShardIntent(ctx)
}

// describeExcess completes the phrase "the shard would".
func describeExcess(c placement.Contents, splitBytes uint64) string {
	switch c.Exceeds(splitBytes) {
	case placement.SizeLimit:
		return fmt.Sprintf("hold about %s, and shards are split above %s (split-bytes)", humanize.IBytes(uint64(c.Bytes)), humanize.IBytes(splitBytes))
	case placement.EphemeralLimit:
		return fmt.Sprintf("be at about %.0f%% of a small shard's limit of ephemeral keys, and merges stop at %d%%", c.Ephemeral, splitPercent)
	}
	return fmt.Sprintf("be at about %.0f%% of a small shard's limit of request results, and merges stop at %d%% "+
		"(results expire within ten minutes, and later writes remove them)", c.Requests, splitPercent)
}

// awaitContents returns what the data shards hold. It waits briefly for elections, splits and merges.
func (c *Controller) awaitContents(ctx context.Context) (*shardmap.Map, []placement.Contents, error) {
	for end := time.Now().Add(queryTimeout); ; {
		system, err := c.Lead() // the system shard may move away meanwhile
		if err != nil {
			return nil, nil, err
		}
		m, err := system.AppliedMap()
		if err != nil {
			return nil, nil, err
		}
		shards, err := contentsOf(m, c.cluster.Status(ctx))
		if err == nil || time.Now().After(end) || clock.Sleep(ctx, StepPause) != nil {
			return m, shards, err
		}
	}
}

// contentsOf returns what the data shards hold, in slot order, or an error if a leader has not told.
func contentsOf(m *shardmap.Map, status *adminv1.ClusterStatusResponse) (shards []placement.Contents, err error) {
	if !m.Complete() {
		return nil, kverr.New(kverr.Unavailable, "cannot reshard while some slots have no shard: see kvctl cluster status")
	}
	summaries := make(map[shardmap.ShardID]*adminv1.ShardSummary)
	for _, s := range status.GetShards() {
		summaries[shardmap.ShardID(s.GetRecord().GetShard())] = s
	}
	for _, rec := range m.Records() {
		if rec.Shard == shardmap.SystemShard {
			continue
		}
		bytes, known := reportedSize(summaries[rec.Shard], rec)
		leader := leaderReplica(summaries[rec.Shard])
		if !known || leader.GetArcEpoch() != rec.ArcEpoch {
			return nil, kverr.New(kverr.Unavailable, "cannot reshard, because no leader of shard %d has reported its size: see kvctl cluster status", rec.Shard)
		}
		shards = append(shards, placement.Contents{
			Arc: rec.Arc, Bytes: float64(bytes), Ephemeral: float64(leader.GetEphemeralPercent()), Requests: float64(leader.GetRequestsPercent()),
		})
	}
	return shards, nil
}

// beginReshard numbers a target and stores it. The placement lock ends the steps toward an earlier one.
func (c *Controller) beginReshard(ctx context.Context, target *adminv1.ReshardTarget) error {
	system, unlock, err := c.Lock(ctx)
	if err != nil {
		return err
	}
	defer unlock()
	latest, err := system.Reshard(ctx)
	if err != nil {
		return err
	}
	target.Id = latest.GetId() + 1
	detail := fmt.Sprintf("started, from %d to %s", target.GetPreviousShards(), countShards(int(target.GetShards())))
	if !runs(target) {
		detail = fmt.Sprintf("the cluster keeps its %s", countShards(int(target.GetShards())))
	}
	if target.GetAutomatic() {
		detail += "; the number then follows the nodes"
	}
	if runs(latest) {
		detail += fmt.Sprintf("; this replaces the reshard to %d", latest.GetShards())
	}
	return c.storeTarget(ctx, system, target, detail)
}

// cancelReshard makes the present number of shards the chosen one, if a reshard is running.
func (c *Controller) cancelReshard(ctx context.Context, system catalog.Catalog) (*adminv1.ReshardProgress, error) {
	_, unlock, err := c.Lock(ctx)
	if err != nil {
		return nil, err
	}
	defer unlock()
	target, err := system.Reshard(ctx)
	if err != nil {
		return nil, err
	}
	m, err := system.AppliedMap()
	if err != nil {
		return nil, err
	}
	if runs(target) {
		n := len(dataArcs(m))
		detail := fmt.Sprintf("canceled at %s, on the way to %d", countShards(n), target.GetShards())
		target.Shards = uint32(n)
		target.Automatic = false
		target.State = adminv1.ReshardState_RESHARD_STATE_CANCELED
		err = c.storeTarget(ctx, system, target, detail)
	}
	return progressOf(target, m), err
}

// storeTarget makes a target take effect. The caller holds the placement lock.
func (c *Controller) storeTarget(ctx context.Context, system catalog.Catalog, target *adminv1.ReshardTarget, detail string) error {
	if err := system.ChooseShards(ctx, target); err != nil {
		return err
	}
	c.showReshard(progressOf(target, c.cluster.Map()))
	c.RecordEvent(context.WithoutCancel(ctx), system, &adminv1.Event{Kind: catalog.EventReshard, Detail: detail})
	wake.Up(c.ended)
	return nil
}

// reshardWarnings returns what the result of a reshard costs.
func reshardWarnings(target *adminv1.ReshardTarget, m *shardmap.Map, cfg Settings) (warnings []string) {
	n, nodes := int(target.GetShards()), len(m.Nodes())
	switch {
	case n == 1:
		warnings = append(warnings, "with one shard, one node leads all writes, and a failover or a lost quorum affects all keys")
	case n < nodes:
		warnings = append(warnings, fmt.Sprintf("with %d shards, at most %[1]d of the %d nodes lead writes", n, nodes))
	case n > placement.MostPerNode*nodes && !target.GetAutomatic():
		warnings = append(warnings, fmt.Sprintf("with more than %d shards per node, fewer writes share a log entry, so each costs more", placement.MostPerNode))
	}
	if n > txn.MaxShards {
		warnings = append(warnings, fmt.Sprintf("with more than %d shards, a transaction, script or command such as MSET fails as too large "+
			"if its keys are in more than %[1]d of them; use fewer keys at a time, or a common hash tag", txn.MaxShards))
	}
	if holders := n * m.ReplicationFactor(); holders < nodes {
		warnings = append(warnings, fmt.Sprintf("only %d of the %d nodes will hold data", holders, nodes))
	}
	if !cfg.Balance {
		warnings = append(warnings, "the setting balance is off, so replicas and leaders will not be rebalanced afterwards")
	}
	return warnings
}

// LatestReshard reports the running reshard, or the last one.
func (c *Controller) LatestReshard(ctx context.Context) (*adminv1.ReshardProgress, error) {
	system, err := c.Lead()
	if err != nil {
		return nil, err
	}
	target, err := system.Reshard(ctx)
	if err != nil {
		return nil, err
	}
	m, err := system.AppliedMap() // after the target, so that it has all steps of a finished one
	if err != nil {
		return nil, err
	}
	progress := progressOf(target, m)
	if shown := c.RunningReshard(); proto.Equal(shown.GetTarget(), target) {
		progress.Waits = shown.GetWaits()
	}
	return progress, nil
}

// refuseWhileResharding refuses a split or merge that the running reshard would undo (PM11).
func refuseWhileResharding(ctx context.Context, system catalog.Catalog, k kind) error {
	target, err := system.Reshard(ctx)
	if err != nil || !runs(target) {
		return err
	}
	return kverr.New(kverr.Conflict, "cannot %s a shard during the reshard to %s: wait for it, or end it with kvctl cluster reshard --cancel",
		k, countShards(int(target.GetShards())))
}

func countShards(n int) string {
	if n == 1 {
		return "1 shard"
	}
	return fmt.Sprintf("%d shards", n)
}
