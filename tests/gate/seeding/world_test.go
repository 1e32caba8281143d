package seeding

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	adminv1 "github.com/ringfort/ringfort/api/admin/v1"
	"github.com/ringfort/ringfort/api/wire"
	"github.com/ringfort/ringfort/client"
	"github.com/ringfort/ringfort/cluster/backup"
	"github.com/ringfort/ringfort/cluster/backup/restores"
	"github.com/ringfort/ringfort/cluster/health"
	"github.com/ringfort/ringfort/cluster/seed"
	"github.com/ringfort/ringfort/internal/kverr"
	"github.com/ringfort/ringfort/internal/seedmark"
	_ "github.com/ringfort/ringfort/internal/testing/racebubble"
	"github.com/ringfort/ringfort/node/nodetest"
	"github.com/ringfort/ringfort/raftstore"
	"github.com/ringfort/ringfort/shardmap"
	"github.com/ringfort/ringfort/tests/harness"
)

const (
	keys       = 1200
	valueBytes = 100
	ttl        = time.Hour
)

// world is a backup, and a cluster that was formed for it. It implements seed.Cluster.
type world struct {
	*nodetest.Cluster
	t    *testing.T
	job  seed.Job
	want map[string]string
	sent atomic.Int64
}

func newWorld(t *testing.T, o nodetest.Options) *world {
	w := &world{t: t}
	w.job = seed.Job{Cluster: w, Timeout: 20 * time.Second, Progress: func(n int) { w.sent.Add(int64(n)) }}
	w.job.Waiting = func(cause error) { t.Log("waiting:", cause) }
	w.job.Tally = &seed.Tally{Now: time.Now}
	w.backUp()
	o.Configure = nodetest.WithPlacement
	o.Tune = func(_ int, o *raftstore.Options) {
		o.SnapshotFileBytes, o.LowSpaceBytes, o.BallastBytes = 4<<10, nodetest.LowSpace, -1
	}
	w.Cluster = nodetest.New(t, o)
	nodetest.StartNodes(t, w.Servers...)
	nodetest.Await(t, "the cluster is formed", func() bool {
		return w.OnNode(t.Context(), w.Servers[0].Address(), func(node adminv1.SeedsClient) error {
			_, err := node.InitSeeded(t.Context(), &adminv1.InitSeededRequest{Init: &adminv1.InitRequest{Shards: 3}, Backup: w.job.Backup.ID})
			return err
		}) == nil
	})
	nodetest.Await(t, "all nodes have the shard map", func() bool {
		return !slices.ContainsFunc(w.Servers, func(s *nodetest.Server) bool { return s.Node().Map() == nil })
	})
	return w
}

// backUp makes a backup in which the keys under "t" have a TTL. Half of those share one slot.
func (w *world) backUp() {
	t, ctx := w.t, w.t.Context()
	w.Cluster = nodetest.Start(t, nodetest.Options{Nodes: 1})
	defer w.Close()
	app := w.open()
	defer app.Close()
	for i := range keys / 100 {
		prefix, opts := "k", []client.WriteOption{}
		if i%2 == 0 { // later keys expire sooner, so the expiration index has another order
			prefix, opts = []string{"t", "t{tag}"}[i/2%2], append(opts, client.WithTTL(ttl-time.Duration(i)*time.Second))
		}
		var pairs []client.KV
		for j := range 100 {
			pairs = append(pairs, client.KV{Key: fmt.Sprint(prefix, i*100+j), Value: fmt.Appendf(nil, "%*d", valueBytes, i*100+j)})
		}
		_, err := app.PutMany(ctx, pairs, opts...)
		harness.Check(t, err)
	}
	w.want = w.contents()
	harness.Check(t, w.ScheduleBackups(ctx, &adminv1.BackupSchedule{Location: "/backups", EveryUs: time.Hour.Microseconds()}))
	nodetest.Await(t, "a backup exists", func() bool {
		w.job.Backup, _ = backup.Find(ctx, &w.Bucket, "")
		return w.job.Backup != nil
	})
	w.job.From, w.job.Restoring = &w.Bucket, w.job.Backup.ID+seedmark.Suffix
}

func (w *world) open() *client.Client {
	app, err := client.Open(w.t.Context(), w.Servers[0].Address(), client.WithDialer(w.Dial))
	harness.Check(w.t, err)
	return app
}

func (w *world) contents() map[string]string {
	app, all := w.open(), make(map[string]string)
	defer app.Close()
	for item, err := range app.Scan(w.t.Context(), client.All()) {
		harness.Check(w.t, err)
		all[item.Key] = string(item.Value)
	}
	return all
}

func (w *world) Status(ctx context.Context) (*health.Report, error) {
	for i := range w.Servers {
		conn := w.Conn(i)
		answer, err := adminv1.NewAdminClient(conn).ClusterStatus(ctx, &adminv1.ClusterStatusRequest{})
		conn.Close()
		if err == nil && len(answer.GetShards()) > 0 {
			return health.Diagnose(answer, time.Now()), nil
		}
	}
	return nil, kverr.New(kverr.Unavailable, "no node has a shard map")
}

func (w *world) OnNode(_ context.Context, address string, do func(adminv1.SeedsClient) error) error {
	conn := w.Conn(slices.IndexFunc(w.Servers, func(s *nodetest.Server) bool { return s.Address() == address }))
	defer conn.Close()
	return wire.ErrorFromStatus(do(adminv1.NewSeedsClient(conn)), wire.Unsent)
}

// complete seeds what is left, and compares the cluster with the original.
func (w *world) complete() {
	w.t.Helper()
	w.job.Tally = &seed.Tally{Now: time.Now}
	harness.Check(w.t, w.job.Run(w.t.Context()))
	if done, all := w.job.Tally.All(shardmap.Arc{To: shardmap.Slots}); all && done != (restores.Restored{Records: keys, Expiring: keys / 2}) {
		w.t.Fatalf("the run claims to have sent everything, but has counted %+v", done)
	}
	w.AwaitReplicas(w.t, 3)
	w.AbandonRestore(w.t)
	w.wantContents()
}

func (w *world) wantContents() {
	w.t.Helper()
	if got := w.contents(); !maps.Equal(got, w.want) {
		w.t.Fatalf("the cluster's %d keys differ from the original's %d", len(got), len(w.want))
	}
}

// wantUnseeded checks that the status names the shards that lack their keys, and advises no repair.
func (w *world) wantUnseeded() {
	w.t.Helper()
	status, err := w.Status(w.t.Context())
	harness.Check(w.t, err)
	problems := fmt.Sprint(status.Problems)
	if !strings.Contains(problems, "not been loaded") || strings.Contains(problems, "quarantined") || strings.Contains(problems, "recreate") {
		w.t.Fatalf("the status has the problems %s", problems)
	}
}
