package restore

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	adminv1 "github.com/ringfort/ringfort/api/admin/v1"
	"github.com/ringfort/ringfort/api/wire"
	"github.com/ringfort/ringfort/cluster/backup/locations"
	"github.com/ringfort/ringfort/cluster/backup/restores"
	"github.com/ringfort/ringfort/cluster/health"
	"github.com/ringfort/ringfort/cluster/seed"
	"github.com/ringfort/ringfort/cmd/kvctl/internal/admin"
	"github.com/ringfort/ringfort/cmd/kvctl/internal/cmdenv"
	"github.com/ringfort/ringfort/cmd/kvctl/internal/exit"
	"github.com/ringfort/ringfort/cmd/kvctl/internal/output"
	"github.com/ringfort/ringfort/internal/clock"
	"github.com/ringfort/ringfort/internal/kverr"
	"github.com/ringfort/ringfort/internal/seedmark"
	"github.com/ringfort/ringfort/shardmap"
)

const (
	// seedTimeout is how long seeding and replication may make no progress. It covers a node's restart.
	seedTimeout  = 2 * time.Minute
	replicasPoll = 500 * time.Millisecond
	// resumeTTLsMark records --resume-ttls, because the shards that are seeded will not be written again.
	resumeTTLsMark = "+ttls"
)

// NewCluster is kvctl cluster init --from. It checks the backup, calls form and then restores
// everything. It returns the fields that it adds to the command's JSON output.
func NewCluster(ctx context.Context, env *cmdenv.Env, f Flags, form func(*adminv1.InitSeededRequest) error) (output.Object, error) {
	source, err := f.open(ctx, env)
	if err != nil {
		return nil, err
	}
	if err := source.Verify(ctx, restores.Selection{}, false); err != nil {
		return nil, err
	}
	if err := source.checkSound(); err != nil {
		return nil, err
	}
	if err := f.checkAccess(ctx, env, source); err != nil {
		return nil, err
	}
	_, _, stored := source.Past.Totals()
	request := &adminv1.InitSeededRequest{Backup: source.mark(), Bytes: uint64(stored)}
	if source.resumeTTLs {
		request.Backup += resumeTTLsMark
	}
	if err := form(request); err != nil {
		return nil, err
	}
	source, done, err := restoreInSteps(ctx, env, f, func() (*Source, error) { return source, nil })
	if _, damaged := errors.AsType[*locations.DamagedError](err); damaged { // the cluster now accepts no other backup
		return nil, &exit.Error{Code: exit.Unhealthy, Err: err,
			Hint: "replace the object with an intact copy and retry; to use another backup, " + seedmark.StartOver}
	}
	if err != nil {
		return nil, err
	}
	remindOfSchedule(ctx, env, source.Past.Manifest)
	return output.Object{{"restored", summarize(env.Out, source, done)}}, nil
}

// resumeSeeding is resumeRestore for a cluster that was formed from a backup.
func resumeSeeding(ctx context.Context, out *output.Printer, source *Source, mark string) error {
	mark, resumeTTLs := strings.CutSuffix(strings.TrimSuffix(mark, seedmark.Suffix), resumeTTLsMark)
	if resumeTTLs != source.resumeTTLs {
		return &exit.Error{Code: exit.Conflict, Err: fmt.Errorf("the unfinished restore was started with --resume-ttls=%t", resumeTTLs),
			Hint: "complete it with that flag, or " + seedmark.StartOver}
	}
	return resumeRestore(ctx, out, source, mark)
}

// seedAllKeys is writeAllKeys for a cluster that was formed from a backup.
func seedAllKeys(ctx context.Context, env *cmdenv.Env, source *Source, mark string) (restores.Restored, error) {
	source.setClock(ctx, env)
	tally, began := &seed.Tally{Now: source.Past.Now}, time.Now()
	err := seedShards(ctx, env, source, mark, tally)
	if err != nil {
		return restores.Restored{}, err
	}
	done, all := tally.All(source.part.Slots)
	if !all || source.Past.HasChanges() {
		return writeAllKeys(ctx, env, source, true)
	}
	noteCounts(env.Out, done, time.Since(began))
	return done, nil
}

// seedShards loads the backup's strings into the shards that do not exist yet.
func seedShards(ctx context.Context, env *cmdenv.Env, source *Source, mark string, tally *seed.Tally) error {
	env.Out.Note("loading the shards from backup %s", source.Past.ID)
	_, bytes, _ := source.Past.Totals()
	bar := env.Out.NewBar("loading", source.shareOf(bytes), true)
	defer bar.Finish()
	job := seed.Job{
		Cluster: seededCluster{env}, Restoring: mark, Backup: source.Past.Manifest, From: source.storage, Keys: source.keys, Slots: source.part.Slots,
		Timeout: env.TimeoutOr(seedTimeout), Progress: bar.Add, Tally: tally,
		Waiting: func(cause error) { env.Out.Note("still waiting, possibly for another kvctl: %v", cause) },
	}
	if source.resumeTTLs {
		job.TTLsAt = source.time()
	}
	return job.Run(ctx)
}

// seededCluster implements seed.Cluster.
type seededCluster struct{ env *cmdenv.Env }

// Status asks the leader of the system shard, because other nodes may have no shard map yet.
func (c seededCluster) Status(ctx context.Context) (*health.Report, error) {
	answer, err := admin.Call(ctx, c.leader(), admin.Conn.ClusterStatus, &adminv1.ClusterStatusRequest{})
	if err != nil {
		return nil, err
	}
	return admin.Diagnose(answer), nil
}

// shards returns the slots of the data shards, in order.
func (c seededCluster) shards(ctx context.Context) (all []shardmap.Arc, _ error) {
	status, err := c.Status(ctx)
	if err != nil {
		return nil, err
	}
	for _, shard := range status.Shards {
		if !shard.System {
			all = append(all, seed.SlotsOf(shard))
		}
	}
	return all, nil
}

func (c seededCluster) leader() admin.Route { return c.env.SystemLeader(c.env.TimeoutOr(seedTimeout)) }

func (c seededCluster) OnNode(ctx context.Context, address string, do func(adminv1.SeedsClient) error) error {
	return c.env.Cluster.Node(address, wire.Unsent)(ctx, func(_ context.Context, conn admin.Conn) error { return do(conn) })
}

// awaitReplicas waits until the controller has copied every seeded shard to its other nodes (SD5).
func awaitReplicas(ctx context.Context, env *cmdenv.Env) error {
	bar := env.Out.NewBar("replicating", -1, false)
	defer bar.Finish()
	c, advanced := seededCluster{env}, time.Now()
	sent := make(map[string]uint64) // by shard and receiver
	for {
		status, err := c.Status(ctx)
		if err != nil || status.Replicated() == len(status.Shards) {
			return err
		}
		bar.Describe(fmt.Sprintf("replicating, %d shards left", len(status.Shards)-status.Replicated()))
		plan, err := admin.Call(ctx, c.leader(), admin.Conn.PlacementPlan, &adminv1.PlacementPlanRequest{})
		if err != nil {
			return err
		}
		for _, step := range plan.GetMoving() {
			move := fmt.Sprint(step.GetShard(), " ", step.GetToNode())
			// The receiver reads a snapshot back after its last byte.
			verified := time.Now().Add(seed.VerifyTime(step.GetSentBytes()))
			if before, known := sent[move]; (!known || step.GetSentBytes() > before) && verified.After(advanced) {
				advanced = verified
			}
			sent[move] = step.GetSentBytes()
		}
		if time.Since(advanced) > env.TimeoutOr(seedTimeout) {
			return errNotReplicated(status)
		}
		if err := clock.Sleep(ctx, replicasPoll); err != nil {
			return err
		}
	}
}

func errNotReplicated(status *health.Report) error {
	causes := []error{kverr.New(kverr.Unavailable, "all keys are loaded, but their replication makes no progress")}
	for _, p := range status.Problems {
		if p.Code != health.RestoreIncomplete {
			causes = append(causes, errors.New(p.What))
		}
	}
	return &exit.Error{Code: exit.Unavailable, Err: errors.Join(causes...),
		Hint: "start the missing nodes, and check their free disk space with kvctl cluster nodes; kvctl cluster plan shows the remaining copies"}
}
