package cli

import (
	"bytes"
	"context"
	"io"
	"net"
	"strings"
	"sync"
	"testing"

	"github.com/spf13/cobra"
	"google.golang.org/grpc"

	adminv1 "github.com/ringfort/ringfort/api/admin/v1"
	kvv1 "github.com/ringfort/ringfort/api/kv/v1"
	"github.com/ringfort/ringfort/cmd/kvctl/internal/admin"
	"github.com/ringfort/ringfort/internal/clock"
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

// ample is a --timeout that a busy machine does not reach.
const ample = "30s"

// newTestEnv returns an environment that has only the given variables, and no input.
func newTestEnv(stdout, stderr io.Writer, vars map[string]string) *Env {
	return &Env{
		stdin:   strings.NewReader(""),
		getenv:  func(name string) string { return vars[name] },
		clock:   clock.NewSystem(),
		out:     &Printer{stdout: stdout, stderr: stderr},
		cluster: &admin.Cluster{},
	}
}

// program is a kvctl that has only the commands of these constructors.
type program []func(*Env) *cobra.Command

// run executes a command line and returns its exit code.
func (p program) run(ctx context.Context, env *Env, args ...string) int {
	root := parent(&cobra.Command{Use: "kvctl", SilenceErrors: true, SilenceUsage: true})
	env.bind(root)
	for _, command := range p {
		root.AddCommand(command(env))
	}
	setDefaults(root)
	root.SetArgs(args)
	err := root.ExecuteContext(ctx)
	return advisor{cluster: env.cluster}.conclude(ctx, env.out.stderr, env.wantsErrorJSON(), err)
}

// runAgainst runs a command line with the given endpoints, and returns its exit code and all its output.
func (p program) runAgainst(t *testing.T, endpoints string, args ...string) (int, string) {
	var out bytes.Buffer
	env := newTestEnv(&out, &out, map[string]string{"HOME": t.TempDir()})
	code := p.run(t.Context(), env, append(args, "--endpoints", endpoints, "--timeout", ample)...)
	return code, out.String()
}

var clusterProgram = program{clusterCommand}

var nodeProgram = program{nodeGroupCommand}

var inspectProgram = program{topCommand, locateCommand, cacheCommand, slowlogCommand}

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
	kvctl := program{clusterCommand, backupCommand, shardCommand}
	empty, member := serveAdmin(t, memberOf{}), serveAdmin(t, memberOf{cluster: "c0ffee"})
	if _, out := kvctl.runAgainst(t, empty+","+member, "cluster", "status"); !strings.Contains(out, "c0ffee") {
		t.Errorf("with a member among the endpoints: %s", out)
	}
	if _, out := kvctl.runAgainst(t, empty, "cluster", "status"); !strings.Contains(out, "not formed yet") {
		t.Errorf("without one: %s", out)
	}
	if code, out := kvctl.runAgainst(t, empty, "backup", "schedule", "show"); code != exitUnavailable {
		t.Errorf("backup schedule show without a member: exit code %d: %s", code, out)
	}
	if code, out := kvctl.runAgainst(t, empty, "shard", "recover"); code == exitOK || !strings.Contains(out, "use another endpoint") {
		t.Errorf("shard recover without a shard map: exit code %d: %s", code, out)
	}
}
