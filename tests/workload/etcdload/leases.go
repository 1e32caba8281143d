package etcdload

import (
	"context"
	"fmt"
	"slices"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/mvccpb"

	"github.com/ringfort/ringfort/tests/checker/revisions"
)

// shortestTTL is the least that etcd grants.
const shortestTTL = 2

// grant returns 0 unless the lease was acknowledged.
func (c *client) grant(ttl int64) (id int64) {
	id = c.unique.Add(1)
	if c.call(&pb.LeaseGrantRequest{ID: id, TTL: ttl}).Err != nil {
		return 0
	}
	return id
}

// holdLease attaches keys of its own to a lease, and a shared one that others take away. Some renewals
// come just in time, or too late.
func (c *client) holdLease() {
	ttl := shortestTTL + c.rng.Int64N(2)
	id := c.grant(ttl)
	if id == 0 {
		return
	}
	c.call(&pb.TxnRequest{Success: []*pb.RequestOp{
		putOp(c.put(fmt.Sprintf("lease/%d/b", id), id)), putOp(c.put(fmt.Sprintf("lease/%d/a", id), id)),
	}})
	for range c.rng.IntN(6) {
		pause := time.Duration(ttl) * time.Second
		if !c.oneIn(5) {
			pause /= 3
		}
		if !c.rest(pause*3/4, pause*9/8) || !c.renew(id) {
			return
		}
		if c.oneIn(2) {
			c.call(c.put(c.anyKey(), id))
		}
	}
	if c.oneIn(3) {
		c.call(&pb.LeaseRevokeRequest{ID: id})
	}
}

// renew tries a few nodes, and reports whether the lease may still exist.
func (c *client) renew(id int64) bool {
	for range 3 {
		op := &revisions.Op{Node: c.anyNode(), Call: c.now(), Request: &pb.LeaseKeepAliveRequest{ID: id}}
		res, err := c.keepAlive(op.Node, id)
		c.record(op, res, err)
		if err == nil {
			return res.TTL > 0
		}
	}
	return true
}

func (c *client) keepAlive(node int, id int64) (*pb.LeaseKeepAliveResponse, error) {
	ctx, cancel := context.WithTimeout(c.ctx, c.between(callTimeout/8, callTimeout))
	defer cancel()
	stream, err := pb.NewLeaseClient(c.conns[node]).LeaseKeepAlive(ctx)
	if err != nil {
		return nil, err
	}
	_ = stream.Send(&pb.LeaseKeepAliveRequest{ID: id}) // Recv returns its error
	return stream.Recv()
}

// expired only reads, since a write would finish a deletion that an expiration has left undone.
func (c *client) expired() error {
	op := c.callOn(c.anyNode(), &pb.RangeRequest{Key: []byte{0}, RangeEnd: []byte{0}}, callTimeout)
	if op.Err != nil {
		return op.Err
	}
	kvs := op.Response.(*pb.RangeResponse).Kvs
	if i := slices.IndexFunc(kvs, func(kv *mvccpb.KeyValue) bool { return kv.Lease != 0 }); i >= 0 {
		return fmt.Errorf("the key {%v} remains", kvs[i])
	}
	ctx, cancel := context.WithTimeout(c.ctx, callTimeout)
	defer cancel()
	res, err := pb.NewLeaseClient(c.conns[c.anyNode()]).LeaseLeases(ctx, new(pb.LeaseLeasesRequest))
	if len(res.GetLeases()) > 0 {
		err = fmt.Errorf("the leases %v remain", res.Leases)
	}
	return err
}
