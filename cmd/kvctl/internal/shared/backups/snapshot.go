package backups

import (
	"context"
	"time"

	adminv1 "github.com/ringfort/ringfort/api/admin/v1"
	"github.com/ringfort/ringfort/cluster/backup/writing"
	"github.com/ringfort/ringfort/cmd/kvctl/internal/admin"
	"github.com/ringfort/ringfort/cmd/kvctl/internal/cmdenv"
	"github.com/ringfort/ringfort/internal/clock"
	"github.com/ringfort/ringfort/internal/feature"
	"github.com/ringfort/ringfort/internal/kverr"
)

// SnapshotWait is how long a backup whose kvctl was killed keeps others away, and somewhat more.
const SnapshotWait = 70 * time.Second

// Cluster implements backup.Cluster over the admin service of every node.
type Cluster struct {
	writing.Remote
	env           *cmdenv.Env
	conns         *admin.Pool
	ForExport     bool
	AllowReplaced bool

	reached    bool   // a node has answered, so the endpoints are right
	unreleased []byte // a cut that End could not release
}

var errNoSlotRanges = kverr.New(kverr.Format, "%w: its nodes cannot read a snapshot by slot range; %s", feature.ErrClusterTooOld, feature.WaysForward)

// NewCluster returns the cluster of env as the source of a backup or an export.
func NewCluster(env *cmdenv.Env) *Cluster {
	conns := &admin.Pool{Cluster: env.Cluster}
	holder := func(_ context.Context, of *adminv1.CutShard) (adminv1.AdminClient, error) {
		return conns.Get(of.GetAddress())
	}
	return &Cluster{Remote: holder, env: env, conns: conns}
}

// Cut implements backup.Cluster. It waits for the end of a backup that was killed, or of a restore. A backup
// also waits for a node that restarts.
func (c *Cluster) Cut(ctx context.Context) (*adminv1.CreateCutResponse, error) {
	member := c.env.Cluster.Member().Within(c.env.TimeoutOr(writing.CutTimeout))
	for began, told := time.Now(), false; ; told = true {
		if c.unreleased != nil {
			_ = c.release(c.unreleased) // otherwise it expires
		}
		cut, err := admin.Call(ctx, member, admin.Conn.CreateCut, &adminv1.CreateCutRequest{ForExport: c.ForExport, AllowReplaced: c.AllowReplaced})
		if err == nil && !cut.GetSlotRanges() { // each range would get the keys of its whole shard
			_ = c.release(cut.GetCut()) // otherwise it expires
			return nil, errNoSlotRanges
		}
		c.reached = c.reached || admin.Reached(err)
		passes := kverr.KindOf(err) == kverr.Conflict || c.reached && !c.ForExport && writing.IsOutage(err)
		if !passes || time.Since(began) > c.env.TimeoutOr(SnapshotWait) {
			return cut, err
		}
		if !told {
			c.env.Out.Note("waiting: %v", err)
		}
		if clock.Sleep(ctx, time.Second) != nil {
			return nil, context.Cause(ctx)
		}
	}
}

// End implements backup.Cluster.
func (c *Cluster) End(cut []byte) {
	if err := c.release(cut); err != nil {
		c.env.Out.Note("cannot release the backup snapshot, so the nodes will keep it for another minute: %v", err)
	}
	c.conns.Close()
}

func (c *Cluster) release(cut []byte) error {
	member := c.env.Cluster.Member().Within(2 * admin.ProbeTimeout)
	_, err := admin.Call(context.Background(), member, admin.Conn.EndCut, &adminv1.EndCutRequest{Cut: cut})
	c.unreleased = nil
	if err != nil {
		c.unreleased = cut
	}
	return err
}
