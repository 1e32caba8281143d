package admin

import (
	"context"
	"fmt"
	"net"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/backoff"
	"google.golang.org/grpc/credentials"

	adminv1 "github.com/ringfort/ringfort/api/admin/v1"
	"github.com/ringfort/ringfort/api/wire"
	"github.com/ringfort/ringfort/cluster/verify"
	"github.com/ringfort/ringfort/cmd/kvctl/internal/config"
	"github.com/ringfort/ringfort/internal/kverr"
)

// ProbeTimeout is how long a node may take to report its status before it counts as unreachable.
const ProbeTimeout = 2 * time.Second

// Cluster reaches the nodes of one cluster. It is safe for concurrent use once its fields are set.
type Cluster struct {
	Target        config.Target
	Security      credentials.TransportCredentials
	Token         string                                                      // of the user, if any
	Dial          func(ctx context.Context, address string) (net.Conn, error) // nil for TCP
	StatusTimeout time.Duration
	AnyVersion    bool // routes also lead to nodes whose cluster is too old

	timedOut timeouts
}

// Conn has the administrative services of one node.
type Conn struct {
	adminv1.ClockClient
	adminv1.SeedsClient
	adminv1.AdminClient
	adminv1.BackupsClient
	adminv1.BackupKeysClient
	adminv1.ClientsClient
	adminv1.DeleteJobsClient
	adminv1.HistoryClient
	adminv1.MaintenanceClient
	adminv1.NamespacesClient
	adminv1.NodeBackupsClient
	adminv1.QuotasClient
	adminv1.ReshardingClient
	adminv1.RestoresClient
	adminv1.SetAsideClient
	adminv1.SettingsClient
	adminv1.SharedRestoresClient
	adminv1.StandbyClient
	close func()
}

// open connects as the client library does, ignoring web proxies and service configurations in DNS.
func (c *Cluster) open(address string) (Conn, error) {
	token, err := wire.WithToken(c.Token, address, c.Security)
	if err != nil {
		return Conn{}, err
	}
	// gRPC's own timeout must be longer than the probe's, whose error is clearer.
	options := []grpc.DialOption{
		grpc.WithTransportCredentials(c.Security), token, grpc.WithNoProxy(), grpc.WithDisableServiceConfig(),
		grpc.WithConnectParams(grpc.ConnectParams{Backoff: backoff.DefaultConfig, MinConnectTimeout: 2 * ProbeTimeout}),
	}
	if c.Dial != nil {
		options = append(options, grpc.WithContextDialer(c.Dial))
	}
	conn, err := grpc.NewClient("passthrough:///"+address, options...)
	if err != nil {
		return Conn{}, fmt.Errorf("dial %s: %w", address, err)
	}
	return Conn{
		adminv1.NewClockClient(conn), adminv1.NewSeedsClient(conn),
		adminv1.NewAdminClient(conn), adminv1.NewBackupsClient(conn), adminv1.NewBackupKeysClient(conn),
		adminv1.NewClientsClient(conn), adminv1.NewDeleteJobsClient(conn),
		adminv1.NewHistoryClient(conn),
		adminv1.NewMaintenanceClient(conn), adminv1.NewNamespacesClient(conn),
		adminv1.NewNodeBackupsClient(conn), adminv1.NewQuotasClient(conn), adminv1.NewReshardingClient(conn),
		adminv1.NewRestoresClient(conn), adminv1.NewSetAsideClient(conn), adminv1.NewSettingsClient(conn),
		adminv1.NewSharedRestoresClient(conn), adminv1.NewStandbyClient(conn),
		func() { conn.Close() },
	}, nil
}

var errNoResponse = kverr.New(kverr.Unavailable, "no response within %v", ProbeTimeout)

// probe connects to a node and requests its status. If it succeeds, the caller closes the connection.
func (c *Cluster) probe(ctx context.Context, address string) (Conn, *adminv1.NodeStatusResponse, error) {
	conn, err := c.open(address)
	if err != nil {
		return Conn{}, nil, err
	}
	began := time.Now()
	limited, cancel := context.WithTimeout(ctx, ProbeTimeout)
	defer cancel()
	status, err := conn.NodeStatus(limited, &adminv1.NodeStatusRequest{})
	if err == nil {
		return conn, status, nil
	}
	if time.Since(began) >= ProbeTimeout {
		c.timedOut.add(address)
		if !expired(ctx) { // otherwise it is the caller's timeout
			err = errNoResponse
		}
	}
	conn.close()
	return Conn{}, nil, wire.ErrorFromStatus(err, wire.Unsent)
}

// expired also checks the deadline itself, because a call may notice it before the context does.
func expired(ctx context.Context) bool {
	deadline, limited := ctx.Deadline()
	return ctx.Err() != nil || limited && !time.Now().Before(deadline)
}

// Identify returns the status of the node at an address, whichever cluster it belongs to.
func (c *Cluster) Identify(ctx context.Context, address string) (*adminv1.NodeStatusResponse, error) {
	conn, status, err := c.probe(ctx, address)
	if err == nil {
		conn.close()
	}
	return status, err
}

// Replicas gives package verify its access to nodes, which it names by ID.
func (c *Cluster) Replicas(addressOf func(node string) string) verify.Remote {
	return verify.Remote{Dial: func(_ context.Context, node string) (adminv1.AdminClient, func(), error) {
		conn, err := c.open(addressOf(node))
		return conn, conn.close, err
	}}
}
