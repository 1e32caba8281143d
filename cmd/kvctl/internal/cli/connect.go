package cli

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/spf13/cobra"
	"google.golang.org/grpc"
	"google.golang.org/grpc/backoff"

	adminv1 "github.com/ringfort/ringfort/api/admin/v1"
	"github.com/ringfort/ringfort/api/wire"
	"github.com/ringfort/ringfort/client"
	"github.com/ringfort/ringfort/internal/clock"
	"github.com/ringfort/ringfort/internal/database"
	"github.com/ringfort/ringfort/internal/kverr"
	"github.com/ringfort/ringfort/internal/platform"
)

// probeTimeout is how long one endpoint may take to show that it lives before
// the next one is asked.
const probeTimeout = 2 * time.Second

// refusedTimeout is how long all endpoints may refuse connections before a
// verb that reads or writes keys gives up, unless --timeout says otherwise: a
// node that restarts is back within it.
const refusedTimeout = 2 * time.Second

// openClient gives up early when every endpoint refuses connections: nobody
// should wait for a cluster that does not run. It does so at once when nobody
// named a cluster and none is where the default says.
func (a *app) openClient(ctx context.Context, opts ...client.Option) (*client.Client, error) {
	return a.openClientIn(ctx, a.flags.database.Number, opts...)
}

// openClientIn is openClient for a database other than that of --database.
func (a *app) openClientIn(ctx context.Context, db database.Number, opts ...client.Option) (*client.Client, error) {
	timeout := a.timeoutOr(refusedTimeout)
	if a.target.Default {
		timeout = 0
	}
	if !a.someoneListens(ctx, timeout) {
		if err := ctx.Err(); err != nil && !errors.Is(err, context.DeadlineExceeded) {
			return nil, context.Cause(ctx)
		}
		return nil, &commandError{
			code: exitUnavailable,
			err:  fmt.Errorf("no node at %s: connection refused", strings.Join(a.target.Endpoints, ", ")),
			hint: a.runningHint(),
		}
	}
	own := []client.Option{client.WithTimeout(a.settings.Timeout), client.WithClusterID(a.target.ClusterID),
		client.WithTransportCredentials(a.security), client.WithAccessToken(a.token)}
	if a.settings.TimeoutGiven { // who says how long to wait wants to wait
		own = append(own, client.WithUnreachableTimeout(a.settings.Timeout))
	}
	if a.dial != nil {
		own = append(own, client.WithDialer(a.dial))
	}
	return openDatabase(ctx, db, "kv://"+strings.Join(a.target.Endpoints, ","), append(own, opts...))
}

// someoneListens is false when all endpoints refuse connections for as long as
// timeout says, or until ctx ends. One that says nothing at all may only be
// slow: the client finds out.
func (a *app) someoneListens(ctx context.Context, timeout time.Duration) bool {
	deadline := time.Now().Add(timeout)
	for refused := false; ; refused = true {
		if !a.allRefuse(ctx) {
			// A dial that ended with our time is no word of anybody's. It may notice
			// before the context does.
			end, bounded := ctx.Deadline()
			over := ctx.Err() != nil || bounded && !time.Now().Before(end)
			return !over || !refused
		}
		pause := min(refusedPause, time.Until(deadline))
		if pause <= 0 {
			return false
		}
		if clock.Sleep(ctx, pause) != nil {
			return false
		}
	}
}

const refusedPause = 100 * time.Millisecond

// allRefuse asks all endpoints at the same time.
func (a *app) allRefuse(ctx context.Context) bool {
	ctx, cancel := context.WithTimeout(ctx, probeTimeout)
	defer cancel()
	var wait sync.WaitGroup
	var other atomic.Bool
	for _, address := range a.target.Endpoints {
		wait.Go(func() {
			conn, err := a.connect(ctx, address)
			if err == nil {
				conn.Close()
			}
			if !platform.IsRefused(err) {
				other.Store(true)
				cancel() // the others need not be waited for
			}
		})
	}
	wait.Wait()
	return !other.Load()
}

func (a *app) connect(ctx context.Context, address string) (net.Conn, error) {
	if a.dial != nil {
		return a.dial(ctx, address)
	}
	return (&net.Dialer{}).DialContext(ctx, "tcp", address)
}

// timeoutOr is --timeout, or what a verb takes for its default.
func (a *app) timeoutOr(d time.Duration) time.Duration {
	if a.settings.TimeoutGiven {
		return a.settings.Timeout
	}
	return d
}

// longTimeoutOr is --timeout if it was typed: the environment's is for single calls, and too
// short for what moves data.
func (a *app) longTimeoutOr(cmd *cobra.Command, d time.Duration) time.Duration {
	if cmd.Flags().Changed("timeout") {
		return a.settings.Timeout
	}
	return d
}

// withClient opens a client for one operation bounded by the timeout.
func (a *app) withClient(ctx context.Context, do func(context.Context, *client.Client) error) error {
	ctx, cancel := context.WithTimeout(ctx, a.settings.Timeout)
	defer cancel()
	c, err := a.openClient(ctx)
	if err != nil {
		return err
	}
	return errors.Join(do(ctx, c), c.Close())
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

// dialAdmin speaks to a node as the client library does: directly, whatever proxy the
// machine has for the web, and with nothing configured by records of its name.
func (a *app) dialAdmin(address string) (admin adminv1.AdminClient, closeConn func(), err error) {
	token, err := wire.WithToken(a.token, address, a.security)
	if err != nil {
		return nil, nil, err
	}
	// gRPC's own timeout must be longer than ours, whose end says what happened.
	options := []grpc.DialOption{
		grpc.WithTransportCredentials(a.security), token, grpc.WithNoProxy(), grpc.WithDisableServiceConfig(),
		grpc.WithConnectParams(grpc.ConnectParams{Backoff: backoff.DefaultConfig, MinConnectTimeout: 2 * probeTimeout}),
	}
	if a.dial != nil {
		options = append(options, grpc.WithContextDialer(a.dial))
	}
	conn, err := grpc.NewClient("passthrough:///"+address, options...)
	if err != nil {
		return nil, nil, fmt.Errorf("dial %s: %w", address, err)
	}
	return adminConn{adminv1.NewAdminClient(conn), conn}, func() { conn.Close() }, nil
}

// adminCall is something asked of one node.
type adminCall func(context.Context, adminv1.AdminClient) error

// asking calls a method of the admin service; answer may be nil.
func asking[Request, Answer any](method func(adminv1.AdminClient, context.Context, *Request, ...grpc.CallOption) (*Answer, error),
	request *Request, answer **Answer) adminCall {
	return func(ctx context.Context, admin adminv1.AdminClient) error {
		got, err := method(admin, ctx, request)
		if answer != nil {
			*answer = got
		}
		return err
	}
}

// adminConn is the client that dialAdmin returns. Its connection leads to the node's other services.
type adminConn struct {
	adminv1.AdminClient
	grpc.ClientConnInterface
}

// askingService is like asking, for another administrative service.
func askingService[Client, Request, Answer any](newClient func(grpc.ClientConnInterface) Client,
	method func(Client, context.Context, *Request, ...grpc.CallOption) (*Answer, error), request *Request, answer **Answer) adminCall {
	return func(ctx context.Context, admin adminv1.AdminClient) (err error) {
		*answer, err = method(newClient(admin.(adminConn)), ctx, request)
		return err
	}
}

// errOlderVersion explains the error of a node that does not know a method.
func errOlderVersion(node string, err error) error {
	return &commandError{code: exitConflict, hint: "kvctl cluster upgrade shows which nodes need to be upgraded",
		err: &retold{node + " runs an older version that does not support this command", err}}
}

// askAdmin calls the first endpoint that shows that it lives. sent says whether
// the call changes something: then it goes to one node only.
func (a *app) askAdmin(ctx context.Context, sent wire.Sent, call adminCall) error {
	return askInTurn(ctx, a.timedOut.last(a.target.Endpoints), sent, func(address string) (bool, error) { return a.askOne(ctx, address, sent, call) })
}

// askMember is askAdmin for a question about the whole cluster. It prefers endpoints that belong to
// a cluster, because a node that has restarted with an empty data directory knows nothing about it.
func (a *app) askMember(ctx context.Context, call adminCall) error {
	var outsiders []string
	memberAnswered := false
	err := askInTurn(ctx, a.timedOut.last(a.target.Endpoints), wire.Unsent, func(address string) (bool, error) {
		lives, err := a.probeAndAsk(ctx, address, wire.Unsent, call, true)
		if errors.Is(err, errNoMember) {
			outsiders = append(outsiders, address)
		}
		memberAnswered = memberAnswered || lives
		return lives, err
	})
	if memberAnswered || len(outsiders) == 0 {
		return err
	}
	return askInTurn(ctx, outsiders, wire.Unsent, func(address string) (bool, error) { return a.askOne(ctx, address, wire.Unsent, call) })
}

// askInTurn tries the addresses until one gives an answer that another could not improve on.
func askInTurn(ctx context.Context, addresses []string, sent wire.Sent, ask func(address string) (lives bool, err error)) error {
	var causes []error
	for _, address := range addresses {
		lives, err := ask(address)
		if err == nil || lives && (sent == wire.MaybeSent || !isPassing(err)) {
			return err
		}
		causes = append(causes, err)
		if ctx.Err() != nil {
			break
		}
	}
	return cmp.Or(errors.Join(causes...), context.Cause(ctx))
}

func (a *app) askOne(ctx context.Context, address string, sent wire.Sent, call adminCall) (lives bool, err error) {
	return a.probeAndAsk(ctx, address, sent, call, false)
}

var errNoMember = errors.New("the node does not belong to a cluster")

// probeAndAsk calls a node that shows that it lives, and with membersOnly that it belongs to a cluster.
func (a *app) probeAndAsk(ctx context.Context, address string, sent wire.Sent, call adminCall, membersOnly bool) (lives bool, err error) {
	admin, closeConn, err := a.dialAdmin(address)
	if err != nil {
		return false, err
	}
	defer closeConn()
	probe, cancel := context.WithTimeout(ctx, probeTimeout)
	defer cancel()
	status, err := admin.NodeStatus(probe, &adminv1.NodeStatusRequest{})
	if err != nil {
		err = wire.ErrorFromStatus(err, wire.Unsent)
		if ctx.Err() == nil && probe.Err() != nil {
			// Our own impatience, not the caller's time.
			a.timedOut.add(address)
			err = kverr.New(kverr.Unavailable, "no response within %v", probeTimeout)
		}
		return false, fmt.Errorf("%s: %w", address, err)
	}
	if is, want := status.GetClusterId(), a.target.ClusterID; want != "" && is != "" && is != want {
		return false, kverr.New(kverr.WrongCluster, "%s: the node belongs to cluster %s, but %s expects cluster %s",
			address, is, a.target.From, want)
	}
	if membersOnly && status.GetClusterId() == "" {
		return false, fmt.Errorf("%s: %w", address, errNoMember)
	}
	if err := call(ctx, admin); err != nil {
		return true, &answered{fmt.Errorf("%s: %w", address, wire.ErrorFromStatus(err, sent))}
	}
	return true, nil
}

// answered is an error of a node that was there to be asked.
type answered struct{ err error }

func (e *answered) Error() string { return e.err.Error() }

// Unwrap returns the error.
func (e *answered) Unwrap() error { return e.err }

// isPassing reports whether another node may do better.
func isPassing(err error) bool {
	switch kverr.KindOf(err) {
	case kverr.Unavailable, kverr.Overloaded, kverr.NotLeader, kverr.Closed:
		return true
	}
	return false
}
