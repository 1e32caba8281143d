package cmdtest

import (
	"context"
	"net"
	"sync"
	"testing"

	"google.golang.org/grpc"

	adminv1 "github.com/ringfort/ringfort/api/admin/v1"
	kvv1 "github.com/ringfort/ringfort/api/kv/v1"
)

// ServeAdmin runs an admin service until the test ends, and returns its address. It also serves the
// settings, the history and the requests for backups if the service implements them.
func ServeAdmin(t *testing.T, service adminv1.AdminServer) string {
	t.Helper()
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	server := grpc.NewServer()
	adminv1.RegisterAdminServer(server, service)
	if settings, has := service.(adminv1.SettingsServer); has {
		adminv1.RegisterSettingsServer(server, settings)
	}
	if history, has := service.(adminv1.HistoryServer); has {
		adminv1.RegisterHistoryServer(server, history)
	}
	if backups, has := service.(adminv1.NodeBackupsServer); has {
		adminv1.RegisterNodeBackupsServer(server, backups)
	}
	var serving sync.WaitGroup
	serving.Go(func() { _ = server.Serve(l) })
	t.Cleanup(func() {
		server.Stop()
		serving.Wait()
	})
	return l.Addr().String()
}

// Member is the admin service of a node of the cluster with that id, or of none if it is empty.
type Member struct {
	adminv1.UnimplementedAdminServer
	Cluster string
}

func (m Member) NodeStatus(context.Context, *adminv1.NodeStatusRequest) (*adminv1.NodeStatusResponse, error) {
	return &adminv1.NodeStatusResponse{ClusterId: m.Cluster, Node: &kvv1.NodeInfo{Name: "n1"}}, nil
}

func (m Member) ClusterStatus(context.Context, *adminv1.ClusterStatusRequest) (*adminv1.ClusterStatusResponse, error) {
	return &adminv1.ClusterStatusResponse{ClusterId: m.Cluster}, nil
}
