package clusterops

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	adminv1 "github.com/ringfort/ringfort/api/admin/v1"
	"github.com/ringfort/ringfort/cluster/events"
	"github.com/ringfort/ringfort/cluster/health"
	"github.com/ringfort/ringfort/cmd/kvctl/internal/admin"
	"github.com/ringfort/ringfort/cmd/kvctl/internal/advice"
	"github.com/ringfort/ringfort/cmd/kvctl/internal/cmdenv"
	"github.com/ringfort/ringfort/cmd/kvctl/internal/exit"
	"github.com/ringfort/ringfort/cmd/kvctl/internal/output"
	"github.com/ringfort/ringfort/internal/clock"
	"github.com/ringfort/ringfort/internal/kverr"
	"github.com/ringfort/ringfort/shardmap"
)

const (
	// MaxSettle is how long a change may take to reach all nodes.
	MaxSettle = 5 * time.Second
	// SettlePause is the time between two requests for the status.
	SettlePause = 100 * time.Millisecond
)

// AwaitStatus waits until the cluster says what is expected, and returns what it says when
// the time for that is over: it may never say so of a move, for instance, since another
// leader was elected.
func AwaitStatus(ctx context.Context, env *cmdenv.Env, expected func(*health.Report) bool) (*health.Report, error) {
	deadline := time.Now().Add(min(MaxSettle, env.Timeout))
	for {
		status, err := env.Cluster.Status(ctx)
		if err != nil {
			return nil, err
		}
		if expected(status) || time.Now().After(deadline) {
			return status, nil
		}
		if err := clock.Sleep(ctx, SettlePause); err != nil {
			return nil, err
		}
	}
}

// FormedStatus returns the status of a cluster that has been formed.
func FormedStatus(ctx context.Context, cluster *admin.Cluster) (*health.Report, error) {
	status, err := cluster.Status(ctx)
	if err == nil && status.Shard(uint64(shardmap.SystemShard)) == nil {
		err = kverr.New(kverr.NotInitialized, "the node has no shard map: use another endpoint, or form a cluster with kvctl cluster init")
	}
	return status, err
}

// NeedSystemQuorum fails if the system shard cannot elect a leader.
func NeedSystemQuorum(ctx context.Context, cluster *admin.Cluster) error {
	status, err := FormedStatus(ctx, cluster)
	if err != nil {
		return err
	}
	if err := advice.LossError(*status.Shard(uint64(shardmap.SystemShard))); err != nil {
		return fmt.Errorf("this command needs the system shard, and %w", err)
	}
	return nil
}

// AddLoads measures the shards of a status. The status is still useful if that fails.
func AddLoads(ctx context.Context, env *cmdenv.Env, status *health.Report) {
	if env.Out.Format == "raw" {
		return
	}
	answer, err := admin.Call(ctx, env.Member(), admin.Conn.ShardLoads, &adminv1.ShardLoadsRequest{})
	if err != nil {
		env.Out.Note("warning: shard sizes and request rates are not available: %v", err)
	}
	status.AddLoads(answer.GetShards())
}

// EventsAfter returns the cluster's events with a number above last.
func EventsAfter(ctx context.Context, env *cmdenv.Env, last uint64) ([]events.Event, error) {
	answer, err := admin.Call(ctx, env.SystemLeader(env.Timeout), admin.Conn.Events, &adminv1.EventsRequest{After: last})
	if err != nil || len(answer.GetEvents()) == 0 {
		return []events.Event{}, err
	}
	return events.FromProto(answer.GetEvents()), nil
}

// FindNode takes a name before an address before the beginning of an id.
func FindNode(nodes []health.Node, named string) (health.Node, error) {
	for _, is := range []func(health.Node) bool{
		func(n health.Node) bool { return n.Name == named },
		func(n health.Node) bool { return n.Address == named },
		func(n health.Node) bool { return named != "" && strings.HasPrefix(n.ID, named) },
	} {
		found := slices.DeleteFunc(slices.Clone(nodes), func(n health.Node) bool { return !is(n) })
		switch len(found) {
		case 0:
			continue
		case 1:
			return found[0], nil
		}
		return health.Node{}, exit.Usagef("identify the node by its id", "%d nodes match %q", len(found), named)
	}
	return health.Node{}, &exit.Error{Code: exit.NotFound,
		Err: fmt.Errorf("the cluster has no node %q; its nodes are %s", named, strings.Join(output.Strings(nodes, admin.NodeName), ", "))}
}

// ErrSkippedBesideDelete ends a command that has kept existing keys which a delete job may remove.
var ErrSkippedBesideDelete = &exit.Error{Code: exit.Conflict, Err: errors.New("a range delete was running, and may remove keys that were skipped because they existed"),
	Hint: "see kvctl job list, and retry when the job has ended or was canceled with kvctl job cancel"}

// HasDeleteJobs is false for a user who may not view the cluster.
func HasDeleteJobs(ctx context.Context, env *cmdenv.Env) bool {
	status, err := env.Cluster.Status(ctx)
	return err == nil && len(status.DeleteJobs) > 0
}
