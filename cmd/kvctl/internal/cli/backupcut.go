package cli

import (
	"context"
	"sync"
	"time"

	"google.golang.org/protobuf/proto"

	adminv1 "github.com/ringfort/ringfort/api/admin/v1"
	"github.com/ringfort/ringfort/cluster/backup"
	"github.com/ringfort/ringfort/internal/kverr"
)

// killedFor is how long a backup whose kvctl was killed keeps others away, and somewhat more.
const killedFor = 70 * time.Second

// cutCluster implements backup.Cluster over the admin service of every node.
type cutCluster struct {
	app *app

	mu    sync.Mutex
	conns map[string]cutConn // by address
}

type cutConn struct {
	admin adminv1.AdminClient
	close func()
}

var _ backup.Cluster = (*cutCluster)(nil)

// Cut implements backup.Cluster. It waits for the end of a backup that was killed, or of a restore.
func (c *cutCluster) Cut(ctx context.Context) (*adminv1.CreateCutResponse, error) {
	for began, told := time.Now(), false; ; told = true {
		cut, err := c.tryCut(ctx)
		if err == nil && cut.Access == nil {
			cut.Access = c.accessOfOlderNodes(ctx)
		}
		if kverr.KindOf(err) != kverr.Conflict || time.Since(began) > c.app.timeoutOr(killedFor) {
			return cut, err
		}
		if !told {
			c.app.note("waiting: %v", err)
		}
		select {
		case <-ctx.Done():
			return nil, context.Cause(ctx)
		case <-time.After(time.Second):
		}
	}
}

func (c *cutCluster) tryCut(ctx context.Context) (cut *adminv1.CreateCutResponse, err error) {
	ctx, cancel := context.WithTimeout(ctx, c.app.timeoutOr(backup.CutTimeout))
	defer cancel()
	err = c.app.askMember(ctx, func(ctx context.Context, admin adminv1.AdminClient) error {
		cut, err = admin.CreateCut(ctx, &adminv1.CreateCutRequest{})
		return err
	})
	return cut, err
}

// accessOfOlderNodes reads the access table from nodes that do not include it in a cut. They
// require the grant permission for that. A backup without the table is better than none.
func (c *cutCluster) accessOfOlderNodes(ctx context.Context) (table []byte) {
	ctx, cancel := context.WithTimeout(ctx, backup.CutTimeout) // the nodes drop an unread cut after a minute
	defer cancel()
	held, err := c.app.askAccess(ctx)
	if err == nil {
		table, err = proto.Marshal(held.GetTable())
	}
	if err != nil {
		c.app.note("warning: this backup will not contain users, roles or tokens, because older nodes did not supply them: %v; "+
			"upgrade all nodes, or back up as a user with the grant permission", err)
	}
	return table
}

// Read implements backup.Cluster.
func (c *cutCluster) Read(ctx context.Context, cut []byte, of *adminv1.CutShard, after []byte) (*adminv1.ReadCutResponse, error) {
	return backup.Remote(c.node).Read(ctx, cut, of, after)
}

// Release implements backup.Cluster.
func (c *cutCluster) Release(ctx context.Context, cut []byte, of *adminv1.CutShard) {
	backup.Remote(c.node).Release(ctx, cut, of)
}

func (c *cutCluster) node(_ context.Context, of *adminv1.CutShard) (adminv1.AdminClient, error) {
	address := of.GetAddress()
	c.mu.Lock()
	defer c.mu.Unlock()
	if conn, known := c.conns[address]; known {
		return conn.admin, nil
	}
	admin, closeConn, err := c.app.dialAdmin(address)
	if err != nil {
		return nil, err
	}
	if c.conns == nil {
		c.conns = make(map[string]cutConn)
	}
	c.conns[address] = cutConn{admin, closeConn}
	return admin, nil
}

// End implements backup.Cluster.
func (c *cutCluster) End(cut []byte) {
	ctx, cancel := context.WithTimeout(context.Background(), 2*probeTimeout)
	defer cancel()
	err := c.app.askMember(ctx, func(ctx context.Context, admin adminv1.AdminClient) error {
		_, err := admin.EndCut(ctx, &adminv1.EndCutRequest{Cut: cut})
		return err
	})
	if err != nil {
		c.app.note("cannot release the backup snapshot, so the nodes will keep it for another minute: %v", err)
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, conn := range c.conns {
		conn.close()
	}
	c.conns = nil
}
