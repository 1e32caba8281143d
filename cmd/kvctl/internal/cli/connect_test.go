package cli

import (
	"bytes"
	"context"
	"net"
	"strings"
	"sync"
	"testing"

	"google.golang.org/grpc"

	adminv1 "github.com/ringfort/ringfort/api/admin/v1"
	kvv1 "github.com/ringfort/ringfort/api/kv/v1"
)

// serveAdmin runs an admin service until the test ends, and returns its address.
func serveAdmin(t *testing.T, service adminv1.AdminServer) string {
	t.Helper()
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	server := grpc.NewServer()
	adminv1.RegisterAdminServer(server, service)
	var serving sync.WaitGroup
	serving.Go(func() { _ = server.Serve(l) })
	t.Cleanup(func() {
		server.Stop()
		serving.Wait()
	})
	return l.Addr().String()
}

// runAgainst runs kvctl with the given endpoints, and returns its exit code and all its output.
func runAgainst(t *testing.T, endpoints string, args ...string) (int, string) {
	var out bytes.Buffer
	env := map[string]string{"HOME": t.TempDir()}
	code := Run(t.Context(), System{
		Args:   append(args, "--endpoints", endpoints, "--timeout", ample),
		Stdout: &out, Stderr: &out, Getenv: func(name string) string { return env[name] },
	})
	return code, out.String()
}

// memberOf is the admin service of a node of the cluster with that id, or of none if it is empty.
type memberOf struct {
	adminv1.UnimplementedAdminServer
	cluster string
}

func (m memberOf) NodeStatus(context.Context, *adminv1.NodeStatusRequest) (*adminv1.NodeStatusResponse, error) {
	return &adminv1.NodeStatusResponse{ClusterId: m.cluster, Node: &kvv1.NodeInfo{Name: "n1"}}, nil
}

func (m memberOf) ClusterStatus(context.Context, *adminv1.ClusterStatusRequest) (*adminv1.ClusterStatusResponse, error) {
	return &adminv1.ClusterStatusResponse{ClusterId: m.cluster}, nil
}

// Nodes that restart without their disks cannot join while the system shard is lost.
func TestAnEmptyNodeDoesNotHideTheCluster(t *testing.T) {
	empty, member := serveAdmin(t, memberOf{}), serveAdmin(t, memberOf{cluster: "c0ffee"})
	if _, out := runAgainst(t, empty+","+member, "cluster", "status"); !strings.Contains(out, "c0ffee") {
		t.Errorf("with a member among the endpoints: %s", out)
	}
	if _, out := runAgainst(t, empty, "cluster", "status"); !strings.Contains(out, "not formed yet") {
		t.Errorf("without one: %s", out)
	}
	if code, out := runAgainst(t, empty, "backup", "schedule", "show"); code != exitUnavailable {
		t.Errorf("backup schedule show without a member: exit code %d: %s", code, out)
	}
	if code, out := runAgainst(t, empty, "shard", "recover"); code == exitOK || !strings.Contains(out, "use another endpoint") {
		t.Errorf("shard recover without a shard map: exit code %d: %s", code, out)
	}
}
