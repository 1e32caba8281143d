package cluster

import (
	"bytes"
	"context"
	"net"
	"strings"
	"sync"
	"testing"
	"testing/synctest"

	"google.golang.org/grpc"
	"google.golang.org/grpc/test/bufconn"

	adminv1 "github.com/ringfort/ringfort/api/admin/v1"
	kvv1 "github.com/ringfort/ringfort/api/kv/v1"
	"github.com/ringfort/ringfort/api/wire"
	"github.com/ringfort/ringfort/cmd/kvctl/internal/cmdtest"
	"github.com/ringfort/ringfort/cmd/kvctl/internal/exit"
	"github.com/ringfort/ringfort/internal/clock"
	"github.com/ringfort/ringfort/internal/kverr"
	_ "github.com/ringfort/ringfort/internal/testing/racebubble"
)

// adminFake is the admin service of both nodes n1 and n2 of a cluster, each of which
// has a voter of four shards. n1 leads all at first.
type adminFake struct {
	adminv1.UnimplementedAdminServer
	address  string
	transfer func(f *adminFake, shard uint64, to string) error // with mu held

	mu        sync.Mutex
	leaders   map[uint64]string
	transfers int
	silent    bool // no more cluster status
	interrupt context.CancelCauseFunc
}

func (f *adminFake) NodeStatus(context.Context, *adminv1.NodeStatusRequest) (*adminv1.NodeStatusResponse, error) {
	return &adminv1.NodeStatusResponse{ClusterId: "c"}, nil
}

func (f *adminFake) ClusterStatus(context.Context, *adminv1.ClusterStatusRequest) (*adminv1.ClusterStatusResponse, error) {
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.silent {
		return nil, wire.StatusFromError(kverr.New(kverr.Unavailable, "ask later"))
	}
	answer := &adminv1.ClusterStatusResponse{ClusterId: "c", ReplicationFactor: 2}
	for _, name := range []string{"n1", "n2"} {
		answer.Nodes = append(answer.Nodes, &adminv1.NodeSummary{
			Node: &kvv1.NodeInfo{Id: name, Name: name, Address: f.address}, Reachable: true, Replicas: 4})
	}
	for shard := uint64(1); shard <= 4; shard++ {
		leader := f.leaders[shard]
		s := &adminv1.ShardSummary{LeaderNode: leader, Ready: leader != "", Record: &kvv1.ShardRecord{Shard: shard}}
		for i, name := range []string{"n1", "n2"} {
			id := uint64(i + 1)
			s.Record.Replicas = append(s.Record.Replicas, &kvv1.Replica{Id: id, NodeId: name, Role: kvv1.Role_ROLE_VOTER})
			s.Replicas = append(s.Replicas, &adminv1.ReplicaStatus{Replica: id, NodeId: name, Ready: true})
		}
		answer.Shards = append(answer.Shards, s)
	}
	return answer, nil
}

func (f *adminFake) TransferLeader(_ context.Context, r *adminv1.TransferLeaderRequest) (*adminv1.TransferLeaderResponse, error) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.transfers++
	if err := f.transfer(f, r.GetShard(), r.GetToNode()); err != nil {
		return nil, wire.StatusFromError(err)
	}
	return &adminv1.TransferLeaderResponse{}, nil
}

// obey hands over as it is told.
func obey(f *adminFake, shard uint64, to string) error {
	f.leaders[shard] = to
	return nil
}

// brief is the --timeout of a command that waits until its time is over.
const brief = "500ms"

// runOn runs a command in virtual time against a cluster of which n1 leads everything.
func runOn(t *testing.T, timeout string, transfer func(f *adminFake, shard uint64, to string) error, args ...string) (stdout, stderr string, code int) {
	t.Helper()
	synctest.Test(t, func(t *testing.T) {
		l := bufconn.Listen(64 << 10)
		f := &adminFake{address: "n1.test:7401", transfer: transfer, leaders: map[uint64]string{1: "n1", 2: "n1", 3: "n1", 4: "n1"}}
		ctx, interrupt := context.WithCancelCause(t.Context())
		defer interrupt(nil)
		f.interrupt = interrupt
		s := grpc.NewServer()
		adminv1.RegisterAdminServer(s, f)
		var serving sync.WaitGroup
		serving.Go(func() { _ = s.Serve(l) })
		defer serving.Wait()
		defer s.Stop()
		var out, errs bytes.Buffer
		env := cmdtest.NewEnv(&out, &errs, map[string]string{"HOME": t.TempDir()})
		env.Clock = clock.NewVirtual()
		env.Cluster.Dial = func(ctx context.Context, _ string) (net.Conn, error) { return l.DialContext(ctx) }
		code = kvctl.Run(ctx, env, append([]string{"--endpoints", f.address, "--timeout", timeout, "cluster"}, args...)...)
		stdout, stderr = out.String(), errs.String()
	})
	return stdout, stderr, code
}

func TestBalanceLeadersPrintsWhatCameOfIt(t *testing.T) {
	for name, c := range map[string]struct {
		transfer         func(f *adminFake, shard uint64, to string) error
		stdout, complain string
		code             int
		timeout          string
	}{
		"as planned": {obey, "shard 1: leadership transferred from n1 to n2\nshard 2: leadership transferred from n1 to n2\nleaders: n1 2, n2 2\n", "", exit.OK, cmdtest.LongTimeout},
		"a shard loses its leader": {func(f *adminFake, shard uint64, to string) error {
			if shard == 2 {
				to = ""
			}
			return obey(f, shard, to)
		}, "shard 1: leadership transferred from n1 to n2\nshard 2: leadership transferred from n1 to n2\nleaders: n1 2, n2 1\n", "shard 2 has lost its leader", exit.Unavailable, brief},
		"nobody takes over": {func(*adminFake, uint64, string) error { return nil },
			"no leadership was transferred\nleaders: n1 4, n2 0\n", "2 leadership transfers remain", exit.Unavailable, brief},
		"interrupted": {func(f *adminFake, shard uint64, to string) error {
			if f.transfers == 2 {
				f.interrupt(exit.ErrInterrupted)
				return kverr.New(kverr.Unavailable, "not now")
			}
			return obey(f, shard, to)
		}, "shard 1: leadership transferred from n1 to n2\n", "", exit.Interrupted, cmdtest.LongTimeout},
		"all refuse": {func(*adminFake, uint64, string) error { return kverr.New(kverr.Unavailable, "not now") },
			"no leadership was transferred\nleaders: n1 4, n2 0\n", "not now", exit.Unavailable, cmdtest.LongTimeout},
		"then nobody answers": {func(f *adminFake, shard uint64, to string) error {
			f.silent = f.transfers == 2
			return obey(f, shard, to)
		}, "shard 1: leadership transferred from n1 to n2\nshard 2: leadership transferred from n1 to n2\n", "ask later", exit.Unavailable, cmdtest.LongTimeout},
	} {
		t.Run(name, func(t *testing.T) {
			stdout, stderr, code := runOn(t, c.timeout, c.transfer, "balance-leaders")
			if stdout != c.stdout || !strings.Contains(stderr, c.complain) || code != c.code {
				t.Errorf("exit code %d, want %d\n%s%s", code, c.code, stdout, stderr)
			}
		})
	}
}

func TestMoveLeaderLooksWhoLeads(t *testing.T) {
	for name, c := range map[string]struct {
		transfer         func(f *adminFake, shard uint64, to string) error
		to               []string
		stdout, complain string
		code             int
		timeout          string
	}{
		"as told": {obey, []string{"--to", "n2"}, "shard 3: leadership transferred from n1 to n2\n", "", exit.OK, cmdtest.LongTimeout},
		"another took over": {func(f *adminFake, shard uint64, _ string) error { return obey(f, shard, "n3") },
			[]string{"--to", "n2"}, "", "the new leader is n3, not n2", exit.Unavailable, brief},
		"it stayed": {func(*adminFake, uint64, string) error { return nil },
			[]string{"--to", "n2"}, "", "n1 started a leadership transfer, but is still the leader or was re-elected", exit.Unavailable, brief},
		"nobody leads": {func(f *adminFake, shard uint64, _ string) error { return obey(f, shard, "") },
			[]string{"--to", "n2"}, "", "no new leader is known yet", exit.Unavailable, brief},
		"to anybody": {func(f *adminFake, shard uint64, _ string) error { return obey(f, shard, "n2") },
			nil, "shard 3: leadership transferred from n1 to n2\n", "", exit.OK, cmdtest.LongTimeout},
	} {
		t.Run(name, func(t *testing.T) {
			stdout, stderr, code := runOn(t, c.timeout, c.transfer, append([]string{"move-leader", "3"}, c.to...)...)
			if stdout != c.stdout || !strings.Contains(stderr, c.complain) || code != c.code {
				t.Errorf("exit code %d, want %d\n%s%s", code, c.code, stdout, stderr)
			}
		})
	}
}
