package backup

import (
	"context"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	adminv1 "github.com/ringfort/ringfort/api/admin/v1"
	kvv1 "github.com/ringfort/ringfort/api/kv/v1"
	"github.com/ringfort/ringfort/api/wire"
	"github.com/ringfort/ringfort/cmd/kvctl/internal/cmdtest"
	"github.com/ringfort/ringfort/cmd/kvctl/internal/exit"
	"github.com/ringfort/ringfort/internal/kverr"
)

// failingCoordinators are two nodes at one address. The first request may be refused. The next one is
// accepted, and fails.
type failingCoordinators struct {
	cmdtest.Member
	adminv1.UnimplementedNodeBackupsServer
	address          string
	refusal, failure error
	requests         atomic.Int32
}

func (c *failingCoordinators) ClusterStatus(context.Context, *adminv1.ClusterStatusRequest) (*adminv1.ClusterStatusResponse, error) {
	status := &adminv1.ClusterStatusResponse{ClusterId: c.Cluster}
	for _, name := range []string{"n1", "n2"} {
		status.Nodes = append(status.Nodes, &adminv1.NodeSummary{Node: &kvv1.NodeInfo{Id: name, Name: name, Address: c.address}, Reachable: true})
	}
	return status, nil
}

func (c *failingCoordinators) CreateBackup(_ *adminv1.CreateBackupRequest, stream adminv1.NodeBackups_CreateBackupServer) error {
	if c.requests.Add(1) == 1 && c.refusal != nil {
		return wire.StatusFromError(c.refusal)
	}
	if err := stream.Send(&adminv1.CreateBackupResponse{}); err != nil {
		return err
	}
	return wire.StatusFromError(c.failure)
}

func TestAFailedBackupOnNodesSaysWhatToDo(t *testing.T) {
	for _, tc := range []struct {
		refusal, failure error
		code             int
		want             string
	}{
		{nil, kverr.New(kverr.Unavailable, "connection refused"), exit.Unavailable, "repeat the command"},
		{kverr.New(kverr.Conflict, "node n1 is already coordinating"), kverr.New(kverr.Conflict, "only one backup"), exit.Conflict, "n1 is already coordinating"},
	} {
		c := &failingCoordinators{Member: cmdtest.Member{Cluster: "c"}, refusal: tc.refusal, failure: tc.failure}
		c.address = cmdtest.ServeAdmin(t, c)
		code, out := cmdtest.Program{Command}.RunAgainst(t, c.address, "backup", "create", "--on-nodes", "--to", "/backups")
		if code != tc.code || !strings.Contains(out, tc.want) {
			t.Errorf("want %q, got exit code %d: %s", tc.want, code, out)
		}
	}
}

func TestAStalledBackupIsReportedEverLessOften(t *testing.T) {
	var watch stallWatch
	var warned []int
	for second := range 400 {
		var read int64
		if second == 300 {
			read = 1
		}
		if _, warn := watch.observe(time.Unix(int64(second), 0), read); warn {
			warned = append(warned, second)
		}
	}
	if want := []int{60, 120, 240, 360}; !slices.Equal(warned, want) {
		t.Errorf("warned after %v seconds, want %v", warned, want)
	}
}
