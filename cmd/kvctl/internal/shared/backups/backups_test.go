package backups

import (
	"context"
	"errors"
	"io"
	"io/fs"
	"strings"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials/insecure"

	adminv1 "github.com/ringfort/ringfort/api/admin/v1"
	"github.com/ringfort/ringfort/cluster/backup/locations"
	"github.com/ringfort/ringfort/cluster/backup/writing"
	"github.com/ringfort/ringfort/cmd/kvctl/internal/cmdtest"
	"github.com/ringfort/ringfort/cmd/kvctl/internal/exit"
	"github.com/ringfort/ringfort/internal/feature"
	"github.com/ringfort/ringfort/internal/kverr"
	"github.com/ringfort/ringfort/shardmap"
)

// silentNode takes a call and never answers, as a paused one does.
type silentNode struct{ adminv1.AdminClient }

func (silentNode) ReadCut(ctx context.Context, _ *adminv1.ReadCutRequest, _ ...grpc.CallOption) (*adminv1.ReadCutResponse, error) {
	<-ctx.Done()
	return nil, ctx.Err()
}

func TestABackupGivesUpASilentNode(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ctx, cancel := context.WithTimeout(t.Context(), time.Hour)
		defer cancel()
		c := &Cluster{Remote: func(context.Context, *adminv1.CutShard) (adminv1.AdminClient, error) { return silentNode{}, nil }}
		_, err := c.Read(ctx, nil, &adminv1.CutShard{Address: "n1.test:7401"}, nil)
		if ctx.Err() != nil || !errors.Is(err, kverr.Unavailable) || !strings.Contains(err.Error(), "n1.test:7401") {
			t.Errorf("%v; an hour is over: %v", err, ctx.Err() != nil)
		}
	})
}

// failingPlace takes nothing.
type failingPlace struct {
	locations.Storage
	err error
}

func (p failingPlace) Put(context.Context, string, []byte) error { return p.err }

// emptyCluster has one shard without keys.
type emptyCluster struct{}

func (emptyCluster) Cut(context.Context) (*adminv1.CreateCutResponse, error) {
	return &adminv1.CreateCutResponse{Shards: []*adminv1.CutShard{{Shard: 2, To: shardmap.Slots}}}, nil
}

func (emptyCluster) Read(context.Context, []byte, *adminv1.CutShard, []byte) (*adminv1.ReadCutResponse, error) {
	return &adminv1.ReadCutResponse{Done: true}, nil
}

func (emptyCluster) Release(context.Context, []byte, *adminv1.CutShard) {}

func (emptyCluster) End([]byte) {}

func TestTroubleOfAPlaceSaysWhatToDo(t *testing.T) {
	env := cmdtest.NewEnv(io.Discard, io.Discard, nil)
	for _, c := range []struct {
		err  error
		code int
		hint string
	}{
		{&fs.PathError{Op: "write", Path: "x", Err: syscall.ENOSPC}, exit.NoSpace, "free up space in there"},
		{kverr.New(kverr.Unavailable, "the store does not answer"), exit.Unavailable, "there is reachable"},
		{context.DeadlineExceeded, exit.Timeout, "there is reachable"},
	} {
		place := advising{failingPlace{locations.Dir(t.TempDir()), c.err}, "there"}
		_, err := writing.Create(t.Context(), emptyCluster{}, place, writing.Options{})
		if code, hint := exit.Code(t.Context(), err), env.Hint(err); code != c.code || !strings.Contains(hint, c.hint) {
			t.Errorf("%v: exit code %d, hint %q", err, code, hint)
		}
	}
}

// wholeShards makes cuts that cannot be read by slot range.
type wholeShards struct{ cmdtest.Member }

func (wholeShards) CreateCut(context.Context, *adminv1.CreateCutRequest) (*adminv1.CreateCutResponse, error) {
	return &adminv1.CreateCutResponse{}, nil
}

func TestACutWithoutSlotRangesIsRefused(t *testing.T) {
	env := cmdtest.NewEnv(io.Discard, io.Discard, nil)
	env.Cluster.Target.Endpoints = []string{cmdtest.ServeAdmin(t, wholeShards{})}
	env.Cluster.Security = insecure.NewCredentials()
	if _, err := NewCluster(env).Cut(t.Context()); !errors.Is(err, feature.ErrClusterTooOld) {
		t.Errorf("got %v", err)
	}
}
