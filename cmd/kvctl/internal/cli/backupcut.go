package cli

import (
	"context"
	"errors"
	"sync"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/protobuf/proto"

	adminv1 "github.com/ringfort/ringfort/api/admin/v1"
	"github.com/ringfort/ringfort/api/wire"
	"github.com/ringfort/ringfort/cluster/backup"
	"github.com/ringfort/ringfort/internal/kverr"
)

const (
	// cutTimeout bounds the search for a moment: a few attempts at holding all writes.
	cutTimeout = 30 * time.Second
	// killedFor is how long a backup whose kvctl was killed keeps others away, and somewhat more.
	killedFor = 70 * time.Second
	// mostPage bounds an answer with records: the largest value, and as much again.
	mostPage = 32 << 20
	// readTries is how often a page is asked for; nodes give their part up a minute after the last.
	readTries = 5
	// pageTimeout bounds the wait for one.
	pageTimeout = time.Minute
)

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
	ctx, cancel := context.WithTimeout(ctx, c.app.timeoutOr(cutTimeout))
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
	ctx, cancel := context.WithTimeout(ctx, cutTimeout) // the nodes drop an unread cut after a minute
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
	admin, err := c.node(of.GetAddress())
	if err != nil {
		return nil, err
	}
	req := &adminv1.ReadCutRequest{Cut: cut, Shard: of.GetShard(), From: of.GetFrom(), To: of.GetTo(), After: after}
	for try := 1; ; try++ {
		once, cancel := context.WithTimeout(ctx, pageTimeout)
		page, err := admin.ReadCut(once, req, grpc.MaxCallRecvMsgSize(mostPage))
		cancel()
		if err = wire.ErrorFromStatus(err, wire.Unsent); errors.Is(err, context.DeadlineExceeded) && ctx.Err() == nil {
			return nil, &commandError{code: exitUnavailable, hint: "kvctl cluster status shows which nodes are missing; then retry the command",
				err: kverr.New(kverr.Unavailable, "the node at %s did not respond within %s", of.GetAddress(), pageTimeout)}
		}
		if err == nil || !isPassing(err) || try == readTries || ctx.Err() != nil {
			return page, err
		}
		select {
		case <-ctx.Done():
		case <-time.After(time.Duration(try) * settlePause):
		}
	}
}

// Release implements backup.Cluster. After a failure, the shard is released with the whole cut.
func (c *cutCluster) Release(ctx context.Context, cut []byte, of *adminv1.CutShard) {
	ctx, cancel := context.WithTimeout(ctx, 2*probeTimeout)
	defer cancel()
	if admin, err := c.node(of.GetAddress()); err == nil {
		_, _ = admin.ReadCut(ctx, &adminv1.ReadCutRequest{Cut: cut, Shard: of.GetShard(), Release: true})
	}
}

func (c *cutCluster) node(address string) (adminv1.AdminClient, error) {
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
