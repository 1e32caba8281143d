package cmdenv

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/ringfort/ringfort/client"
	"github.com/ringfort/ringfort/cmd/kvctl/internal/advice"
	"github.com/ringfort/ringfort/cmd/kvctl/internal/exit"
	"github.com/ringfort/ringfort/internal/database"
)

// refusedTimeout is how long all endpoints may refuse connections before a
// verb that reads or writes keys gives up, unless --timeout says otherwise: a
// node that restarts is back within it.
const refusedTimeout = 2 * time.Second

// OpenClient opens a client for a database. It gives up early if every endpoint refuses connections,
// and at once if no cluster was named and none runs at the default endpoint.
func (e *Env) OpenClient(ctx context.Context, db database.Number, opts ...client.Option) (*client.Client, error) {
	timeout := e.TimeoutOr(refusedTimeout)
	if e.Cluster.Target.Default {
		timeout = 0
	}
	if !e.Cluster.Listening(ctx, timeout) {
		if err := ctx.Err(); err != nil && !errors.Is(err, context.DeadlineExceeded) {
			return nil, context.Cause(ctx)
		}
		return nil, &exit.Error{
			Code: exit.Unavailable,
			Err:  fmt.Errorf("no node at %s: connection refused", strings.Join(e.Cluster.Target.Endpoints, ", ")),
			Hint: advice.Advisor{Cluster: e.Cluster}.RunningHint(),
		}
	}
	own := []client.Option{client.WithTimeout(e.Timeout), client.WithClusterID(e.Cluster.Target.ClusterID),
		client.WithTransportCredentials(e.Cluster.Security), client.WithAccessToken(e.Cluster.Token)}
	if e.TimeoutGiven { // who says how long to wait wants to wait
		own = append(own, client.WithUnreachableTimeout(e.Timeout))
	}
	if e.Cluster.Dial != nil {
		own = append(own, client.WithDialer(e.Cluster.Dial))
	}
	return OpenDatabase(ctx, db, "kv://"+strings.Join(e.Cluster.Target.Endpoints, ","), append(own, opts...))
}

// WithClient opens a client for one operation bounded by the timeout.
func (e *Env) WithClient(ctx context.Context, do func(context.Context, *client.Client) error) error {
	ctx, cancel := context.WithTimeout(ctx, e.Timeout)
	defer cancel()
	return e.WithStream(ctx, func(c *client.Client) error { return do(ctx, c) })
}

// WithStream opens a client for something that goes on for as long as it takes:
// the timeout bounds each silence, not the whole.
func (e *Env) WithStream(ctx context.Context, do func(*client.Client) error) error {
	return e.WithDatabase(ctx, e.Flags.Database.Number, do)
}

// WithDatabase is WithStream for a given database.
func (e *Env) WithDatabase(ctx context.Context, db database.Number, do func(*client.Client) error) error {
	c, err := e.OpenClient(ctx, db)
	if err != nil {
		return err
	}
	return errors.Join(do(c), c.Close())
}
