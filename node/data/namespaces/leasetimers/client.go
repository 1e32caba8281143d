package leasetimers

import (
	"context"
	"time"

	peerv1 "github.com/ringfort/ringfort/api/peer/v1"
	"github.com/ringfort/ringfort/internal/clock"
	"github.com/ringfort/ringfort/internal/kverr"
	"github.com/ringfort/ringfort/internal/mvcc"
	"github.com/ringfort/ringfort/node/data/leadersearch"
	"github.com/ringfort/ringfort/node/data/namespaces"
	"github.com/ringfort/ringfort/shardmap"
)

const (
	// callTimeout bounds a check with all its attempts. It is that of etcd's requests.
	callTimeout = 7 * time.Second
	// AttemptTimeout is how long a node may take to answer.
	AttemptTimeout = stepTimeout + time.Second
	// readyPause follows a namespace that has only just begun to serve.
	readyPause = 10 * time.Millisecond
)

// Client reaches the timers of all namespaces. It checks no permissions.
type Client struct {
	Self    shardmap.NodeID
	Local   *Timers
	Leaders *leadersearch.Tracker
	Peer    func(shardmap.NodeID) peerv1.EtcdLeasesClient
}

// Check returns the times of up to MaxIDs leases, and may first renew them. Errors are those of n.Do.
func (c *Client) Check(ctx context.Context, n namespaces.Namespace, ids []int64, renew bool) (*peerv1.CheckLeasesResponse, error) {
	ctx, cancel := context.WithTimeout(ctx, callTimeout)
	defer cancel()
	req := &peerv1.CheckLeasesRequest{Namespace: n.Name(), Ids: ids, Renew: renew}
	for {
		res, err := c.askLeader(ctx, shardmap.SlotOf(n.Key()), req)
		if err != nil {
			return nil, err
		}
		if res.Revision > 0 {
			n.NoteTerm(res.Term)
			return res, nil
		}
		listed, err := n.Do(ctx, &mvcc.ListLeases{}) // it brings the refusal, or makes the namespace ready
		if err != nil {
			return nil, err
		}
		if len(listed.Leases) == 0 {
			return noneFound(listed.Revision, len(ids)), nil
		}
		if clock.Sleep(ctx, readyPause) != nil {
			return nil, kverr.New(kverr.Deadline, "namespace %s: %w", n.Name(), mvcc.ErrUnready)
		}
	}
}

func noneFound(revision int64, count int) *peerv1.CheckLeasesResponse {
	res := &peerv1.CheckLeasesResponse{Revision: revision}
	for range count {
		res.Leases = append(res.Leases, new(peerv1.EtcdLeaseTime))
	}
	return res
}

func (c *Client) askLeader(ctx context.Context, slot shardmap.Slot, req *peerv1.CheckLeasesRequest) (res *peerv1.CheckLeasesResponse, err error) {
	m := c.Local.o.Map()
	if m == nil {
		return nil, kverr.New(kverr.NotInitialized, "this node has not joined a cluster; use another node")
	}
	search := leadersearch.Request{Shard: leadersearch.OwnerOf(slot, c.Local.o.Map), Resend: true, RetryFor: leadersearch.UntilCanceled}
	err = c.Leaders.Call(ctx, search, func(ctx context.Context, node shardmap.NodeID) (err error) {
		if node == c.Self {
			res, err = c.Local.CheckLeases(ctx, req)
		} else {
			res, err = c.Peer(node).CheckLeases(ctx, req)
		}
		return err
	})
	return res, err
}
