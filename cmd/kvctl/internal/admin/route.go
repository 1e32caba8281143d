package admin

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"google.golang.org/grpc"

	adminv1 "github.com/ringfort/ringfort/api/admin/v1"
	"github.com/ringfort/ringfort/api/wire"
	"github.com/ringfort/ringfort/internal/feature"
	"github.com/ringfort/ringfort/internal/kverr"
	"github.com/ringfort/ringfort/shardmap"
)

// Action uses a connection, which is closed when it returns.
type Action func(context.Context, Conn) error

// Route chooses a node and runs an action there. Its errors have a kind and name the node's address.
type Route func(context.Context, Action) error

// Method is a unary method of Conn, such as Conn.Events.
type Method[Request, Response any] func(Conn, context.Context, Request, ...grpc.CallOption) (Response, error)

// Call sends a request along a route.
func Call[Request, Response any](ctx context.Context, to Route, method Method[Request, Response], req Request) (resp Response, err error) {
	err = to(ctx, func(ctx context.Context, conn Conn) (err error) {
		resp, err = method(conn, ctx, req)
		return err
	})
	return resp, err
}

// Within limits the total time for finding the node and running the action.
func (r Route) Within(limit time.Duration) Route {
	return func(ctx context.Context, do Action) error {
		ctx, cancel := context.WithTimeout(ctx, limit)
		defer cancel()
		return r(ctx, do)
	}
}

// Node leads to the node at an address. If the action changes something, sent is wire.MaybeSent, so
// that a broken connection is reported as an unknown outcome.
func (c *Cluster) Node(address string, sent wire.Sent) Route {
	return func(ctx context.Context, do Action) error { return c.visit(ctx, address, sent, false, do) }
}

// Responsive is Node for a read, but fails at once if the address has recently timed out.
func (c *Cluster) Responsive(address string) Route {
	return func(ctx context.Context, do Action) error {
		if c.timedOut.recently(address) {
			return fmt.Errorf("%s: %w", address, errNoResponse)
		}
		return c.visit(ctx, address, wire.Unsent, false, do)
	}
}

// Endpoint leads to the first endpoint that responds. With wire.MaybeSent, the action runs at most once.
func (c *Cluster) Endpoint(sent wire.Sent) Route {
	return func(ctx context.Context, do Action) error {
		return inTurn(ctx, c.timedOut.last(c.Target.Endpoints), sent, func(address string) error {
			return c.visit(ctx, address, sent, false, do)
		})
	}
}

// Member is Endpoint for a question about the whole cluster. It prefers endpoints that belong to a
// cluster, because a node that has restarted with an empty data directory knows nothing about it.
func (c *Cluster) Member() Route {
	return func(ctx context.Context, do Action) error {
		var outsiders []string
		err := inTurn(ctx, c.timedOut.last(c.Target.Endpoints), wire.Unsent, func(address string) error {
			err := c.visit(ctx, address, wire.Unsent, true, do)
			if errors.Is(err, errNoMember) {
				outsiders = append(outsiders, address)
			}
			return err
		})
		if Reached(err) || len(outsiders) == 0 {
			return err
		}
		return inTurn(ctx, outsiders, wire.Unsent, func(address string) error { return c.visit(ctx, address, wire.Unsent, false, do) })
	}
}

// inTurn tries the addresses until one gives an answer that another could not improve on.
func inTurn(ctx context.Context, addresses []string, sent wire.Sent, try func(address string) error) error {
	var causes []error
	for _, address := range addresses {
		err := try(address)
		mayRepeat := sent != wire.MaybeSent && isTransient(err)
		if Reached(err) && !mayRepeat {
			return err
		}
		causes = append(causes, err)
		if ctx.Err() != nil {
			break
		}
	}
	if i := slices.IndexFunc(causes, isTooOld); i >= 0 { // the other causes do not matter then
		return causes[i]
	}
	return cmp.Or(errors.Join(causes...), context.Cause(ctx))
}

func isTooOld(err error) bool { return errors.Is(err, feature.ErrClusterTooOld) }

// isTransient reports whether another node may do better.
func isTransient(err error) bool {
	switch kverr.KindOf(err) {
	case kverr.Unavailable, kverr.Overloaded, kverr.NotLeader, kverr.Closed:
		return true
	}
	return false
}

var errNoMember = errors.New("the node does not belong to a cluster")

// visit runs an action on a node, unless it fails the probe, or its cluster is another one or too old.
func (c *Cluster) visit(ctx context.Context, address string, sent wire.Sent, membersOnly bool, do Action) error {
	conn, status, err := c.probe(ctx, address)
	if err != nil {
		return fmt.Errorf("%s: %w", address, err)
	}
	defer conn.close()
	is, want := status.GetClusterId(), c.Target.ClusterID
	otherCluster := want != "" && is != "" && is != want
	if otherCluster {
		return kverr.New(kverr.WrongCluster, "%s: the node belongs to cluster %s, but %s expects cluster %s",
			address, is, c.Target.From, want)
	}
	if membersOnly && is == "" {
		return fmt.Errorf("%s: %w", address, errNoMember)
	}
	if !c.AnyVersion {
		if err := checkVersion(ctx, conn, status); err != nil {
			return fmt.Errorf("%s: %w", address, err)
		}
	}
	if err := do(ctx, conn); err != nil {
		return &ActionError{address, wire.ErrorFromStatus(err, sent)}
	}
	return nil
}

// checkVersion refuses a node that serves a cluster that is too old. A node that is migrating one has
// already stored the new version. It passes, because the migration may need a repair in order to finish.
func checkVersion(ctx context.Context, conn Conn, node *adminv1.NodeStatusResponse) error {
	if node.GetMapEpoch() == 0 || node.GetStoredLevel() >= shardmap.OldestLevel {
		return nil
	}
	// A node that has just joined or finished an upgrade stores the version after it has the map.
	cluster, err := conn.ClusterStatus(ctx, &adminv1.ClusterStatusRequest{})
	if err != nil {
		return wire.ErrorFromStatus(err, wire.Unsent)
	}
	return feature.RequireOldest(int(cluster.GetLevel()))
}

// ActionError means that a node passed the probe, and that the action then failed.
type ActionError struct {
	Address string
	Err     error
}

func (e *ActionError) Error() string { return e.Address + ": " + e.Err.Error() }

// Unwrap returns the cause.
func (e *ActionError) Unwrap() error { return e.Err }

// Reached reports whether a route that returned err has run its action on some node.
func Reached(err error) bool {
	_, ran := errors.AsType[*ActionError](err)
	return err == nil || ran
}
