package admin

import (
	"context"
	"errors"
	"net"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/grpc/status"
	"google.golang.org/grpc/test/bufconn"

	adminv1 "github.com/ringfort/ringfort/api/admin/v1"
	"github.com/ringfort/ringfort/api/wire"
	"github.com/ringfort/ringfort/cmd/kvctl/internal/config"
	"github.com/ringfort/ringfort/internal/feature"
	"github.com/ringfort/ringfort/internal/kverr"
	_ "github.com/ringfort/ringfort/internal/testing/racebubble"
	"github.com/ringfort/ringfort/shardmap"
)

// node behaves as its name says, and reports each call of Init.
type node struct {
	adminv1.UnimplementedAdminServer
	adminv1.UnimplementedHistoryServer
	name   string
	called chan<- string
}

func (n node) NodeStatus(ctx context.Context, _ *adminv1.NodeStatusRequest) (*adminv1.NodeStatusResponse, error) {
	switch n.name {
	case "silent":
		<-ctx.Done()
		return nil, ctx.Err()
	case "empty":
		return &adminv1.NodeStatusResponse{}, nil
	case "old", "joining":
		return &adminv1.NodeStatusResponse{ClusterId: "ours", MapEpoch: 1, StoredLevel: shardmap.OldestLevel - 1}, nil
	case "migrating":
		return &adminv1.NodeStatusResponse{ClusterId: "ours", MapEpoch: 1, StoredLevel: shardmap.OldestLevel}, nil
	case "foreign":
		return &adminv1.NodeStatusResponse{ClusterId: "theirs"}, nil
	}
	return &adminv1.NodeStatusResponse{ClusterId: "ours"}, nil
}

func (n node) ClusterStatus(context.Context, *adminv1.ClusterStatusRequest) (*adminv1.ClusterStatusResponse, error) {
	if n.name == "joining" {
		return &adminv1.ClusterStatusResponse{Level: shardmap.OldestLevel}, nil
	}
	return &adminv1.ClusterStatusResponse{Level: shardmap.OldestLevel - 1}, nil
}

func (n node) Init(context.Context, *adminv1.InitRequest) (*adminv1.InitResponse, error) {
	n.called <- n.name
	switch n.name {
	case "busy":
		return nil, wire.StatusFromError(kverr.New(kverr.Overloaded, "busy"))
	case "broken":
		return nil, status.Error(codes.Unavailable, "connection reset")
	}
	return &adminv1.InitResponse{}, nil
}

// serve runs nodes in memory, with their names as addresses.
func serve(t *testing.T, names ...string) (c *Cluster, called chan string) {
	called = make(chan string, 10)
	listeners := map[string]*bufconn.Listener{}
	for _, name := range names {
		server, l := grpc.NewServer(), bufconn.Listen(1<<16)
		adminv1.RegisterAdminServer(server, node{name: name, called: called})
		adminv1.RegisterHistoryServer(server, node{name: name})
		listeners[name] = l
		go func() { _ = server.Serve(l) }() // the bubble waits for it
		t.Cleanup(server.Stop)
	}
	return &Cluster{
		Target: config.Target{Endpoints: names, ClusterID: "ours"}, Security: insecure.NewCredentials(),
		Dial: func(ctx context.Context, address string) (net.Conn, error) {
			return listeners[address].DialContext(ctx)
		},
	}, called
}

func TestWhichNodesGetACall(t *testing.T) {
	read := (*Cluster).Member
	change := func(c *Cluster) Route { return c.Endpoint(wire.MaybeSent) }
	for name, tc := range map[string]struct {
		route           func(*Cluster) Route
		endpoints, want []string
		err             error
	}{
		"a read moves on":           {read, []string{"busy", "broken", "good"}, []string{"busy", "broken", "good"}, nil},
		"a change is sent once":     {change, []string{"busy", "good"}, []string{"busy"}, kverr.Overloaded},
		"a lost response":           {change, []string{"broken", "good"}, []string{"broken"}, kverr.OutcomeUnknown},
		"a failed probe":            {change, []string{"silent"}, nil, kverr.Unavailable},
		"another cluster":           {change, []string{"foreign"}, nil, kverr.WrongCluster},
		"members come first":        {read, []string{"empty", "good"}, []string{"good"}, nil},
		"a member's error stands":   {read, []string{"empty", "busy"}, []string{"busy"}, kverr.Overloaded},
		"no member responds":        {read, []string{"empty", "silent"}, []string{"empty"}, nil},
		"a cluster that is too old": {read, []string{"silent", "old"}, nil, feature.ErrClusterTooOld},
		"a node that was left out":  {change, []string{"old", "good"}, []string{"good"}, nil},
		"a migrating cluster":       {change, []string{"migrating"}, []string{"migrating"}, nil},
		"a version not yet stored":  {change, []string{"joining"}, []string{"joining"}, nil},
	} {
		synctest.Test(t, func(t *testing.T) {
			c, called := serve(t, tc.endpoints...)
			_, err := Call(t.Context(), tc.route(c), Conn.Init, &adminv1.InitRequest{})
			var got []string
			for len(called) > 0 {
				got = append(got, <-called)
			}
			if !slices.Equal(got, tc.want) || !errors.Is(err, tc.err) || Reached(err) != (got != nil) {
				t.Errorf("%s: called %v: %v; want %v: %v", name, got, err, tc.want, tc.err)
			}
		})
	}
}

func TestADeadEndpointDelaysOnlyOneCall(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, _ := serve(t, "silent", "good")
		for i, step := range []struct {
			route Route
			took  time.Duration
			err   error
		}{
			{c.Node("silent", wire.Unsent).Within(time.Second), time.Second, context.DeadlineExceeded}, // too short to blame the node
			{c.Member(), ProbeTimeout, nil},
			{c.Member(), 0, nil},
			{c.Responsive("silent"), 0, kverr.Unavailable},
		} {
			began := time.Now()
			_, err := Call(t.Context(), step.route, Conn.Init, &adminv1.InitRequest{})
			if took := time.Since(began); took != step.took || !errors.Is(err, step.err) {
				t.Errorf("step %d took %v: %v", i, took, err)
			}
		}
	})
}
