package cli

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/spf13/cobra"

	adminv1 "github.com/ringfort/ringfort/api/admin/v1"
	"github.com/ringfort/ringfort/client"
	"github.com/ringfort/ringfort/cmd/kvctl/internal/admin"
	"github.com/ringfort/ringfort/internal/database"
	"github.com/ringfort/ringfort/internal/kverr"
)

// refusedTimeout is how long all endpoints may refuse connections before a
// verb that reads or writes keys gives up, unless --timeout says otherwise: a
// node that restarts is back within it.
const refusedTimeout = 2 * time.Second

// openClient opens a client for a database. It gives up early if every endpoint refuses connections,
// and at once if no cluster was named and none runs at the default endpoint.
func (e *Env) openClient(ctx context.Context, db database.Number, opts ...client.Option) (*client.Client, error) {
	timeout := e.timeoutOr(refusedTimeout)
	if e.cluster.Target.Default {
		timeout = 0
	}
	if !e.cluster.Listening(ctx, timeout) {
		if err := ctx.Err(); err != nil && !errors.Is(err, context.DeadlineExceeded) {
			return nil, context.Cause(ctx)
		}
		return nil, &commandError{
			code: exitUnavailable,
			err:  fmt.Errorf("no node at %s: connection refused", strings.Join(e.cluster.Target.Endpoints, ", ")),
			hint: advisor{cluster: e.cluster}.runningHint(),
		}
	}
	own := []client.Option{client.WithTimeout(e.timeout), client.WithClusterID(e.cluster.Target.ClusterID),
		client.WithTransportCredentials(e.cluster.Security), client.WithAccessToken(e.cluster.Token)}
	if e.timeoutGiven { // who says how long to wait wants to wait
		own = append(own, client.WithUnreachableTimeout(e.timeout))
	}
	if e.cluster.Dial != nil {
		own = append(own, client.WithDialer(e.cluster.Dial))
	}
	return openDatabase(ctx, db, "kv://"+strings.Join(e.cluster.Target.Endpoints, ","), append(own, opts...))
}

// timeoutOr is --timeout, or what a verb takes for its default.
func (e *Env) timeoutOr(d time.Duration) time.Duration {
	if e.timeoutGiven {
		return e.timeout
	}
	return d
}

// longTimeoutOr is --timeout if it was typed: the environment's is for single calls, and too
// short for what moves data.
func (e *Env) longTimeoutOr(cmd *cobra.Command, d time.Duration) time.Duration {
	if cmd.Flags().Changed("timeout") {
		return e.timeout
	}
	return d
}

// withClient opens a client for one operation bounded by the timeout.
func (e *Env) withClient(ctx context.Context, do func(context.Context, *client.Client) error) error {
	ctx, cancel := context.WithTimeout(ctx, e.timeout)
	defer cancel()
	return e.withStream(ctx, func(c *client.Client) error { return do(ctx, c) })
}

// store is a client as the loads of bench see it.
type store struct{ client *client.Client }

func (s store) Put(ctx context.Context, key string, value []byte) error {
	_, err := s.client.Put(ctx, key, value)
	return err
}

func (s store) Get(ctx context.Context, key string) ([]byte, error) {
	item, err := s.client.Get(ctx, key)
	return item.Value, err
}

// member leads to any member of the cluster, within --timeout.
func (e *Env) member() admin.Route { return e.cluster.Member().Within(e.timeout) }

// systemLeader leads to the leader of the system shard, and adds advice to the errors of the search.
func (e *Env) systemLeader(limit time.Duration) admin.Route {
	return admin.Route(func(ctx context.Context, do admin.Action) error {
		system, err := e.cluster.OnSystemLeader(ctx, do)
		if kverr.KindOf(err) == kverr.Format && system != nil && system.Leader != nil {
			return errOlderVersion(fmt.Sprintf("%s, which leads shard %d,", system.Leader.Label(), system.ID), err)
		}
		return explainSystemLoss(err, system)
	}).Within(limit)
}

// errOlderVersion explains the error of a node that does not know a method.
func errOlderVersion(node string, err error) error {
	return &commandError{code: exitConflict, hint: "kvctl cluster upgrade shows which nodes need to be upgraded",
		err: &retold{node + " runs an older version that does not support this command", err}}
}

// errNotIncluded ends a command whose report lacks the share of some nodes.
func errNotIncluded(what string, nodes []*adminv1.MissingNode) error {
	var missing []error
	for _, n := range nodes {
		missing = append(missing, fmt.Errorf("the %s of %s are not included: %s", what, nodeLabel(n.GetName(), n.GetNodeId()), n.GetReason()))
	}
	return &commandError{code: exitUnavailable, err: errors.Join(missing...), hint: "kvctl cluster status shows which nodes are reachable"}
}
