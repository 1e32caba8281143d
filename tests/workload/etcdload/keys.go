package etcdload

import (
	"fmt"
	"strings"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
)

// sharedKeys is the number of keys that all clients write.
const sharedKeys = 8

// lastKey is written after the faults. It sorts between the shared keys and those of leases.
const lastKey = "last"

func sharedKey(i int) string { return fmt.Sprint("key/", i) }

func (c *client) anyKey() string { return sharedKey(c.rng.IntN(sharedKeys)) }

// anySpan returns one shared key, or a range of them.
func (c *client) anySpan() (key, end []byte) {
	first := c.rng.IntN(sharedKeys)
	if c.oneIn(2) {
		end = []byte(sharedKey(first + 1 + c.rng.IntN(sharedKeys-first)))
	}
	return []byte(sharedKey(first)), end
}

// put has a unique value. Some values are too long to be stored with their keys.
func (c *client) put(key string, lease int64) *pb.PutRequest {
	value := fmt.Sprint("v", c.unique.Add(1))
	if c.oneIn(32) {
		value += strings.Repeat(".", 300)
	}
	return &pb.PutRequest{Key: []byte(key), Value: []byte(value), Lease: lease, PrevKv: c.oneIn(2)}
}

func (c *client) delete() *pb.DeleteRangeRequest {
	r := &pb.DeleteRangeRequest{PrevKv: c.oneIn(2)}
	r.Key, r.RangeEnd = c.anySpan()
	return r
}

func (c *client) get() *pb.RangeRequest {
	r := &pb.RangeRequest{CountOnly: c.oneIn(8), Limit: c.rng.Int64N(sharedKeys)}
	r.Key, r.RangeEnd = c.anySpan()
	return r
}

func (c *client) write() {
	switch c.rng.IntN(8) {
	case 0:
		c.call(c.delete())
	case 1, 2:
		c.swap()
	case 3:
		c.call(&pb.TxnRequest{Compare: []*pb.Compare{c.anyCompare()}, Success: c.anyOps(), Failure: c.anyOps()})
	default:
		c.call(c.put(c.anyKey(), 0))
	}
}

// swap replaces a key unless it has changed since it was read, as Kubernetes does.
func (c *client) swap() {
	key := c.anyKey()
	get := &pb.RangeRequest{Key: []byte(key)}
	res, ok := c.call(get).Response.(*pb.RangeResponse)
	if !ok {
		return
	}
	unchanged := &pb.Compare{Key: get.Key, Target: pb.Compare_MOD, TargetUnion: &pb.Compare_ModRevision{}}
	for _, kv := range res.Kvs {
		unchanged.TargetUnion = &pb.Compare_ModRevision{ModRevision: kv.ModRevision}
		if c.oneIn(3) {
			unchanged.Target = pb.Compare_VALUE
			unchanged.TargetUnion = &pb.Compare_Value{Value: kv.Value}
		}
	}
	c.call(&pb.TxnRequest{Compare: []*pb.Compare{unchanged}, Success: []*pb.RequestOp{putOp(c.put(key, 0))}, Failure: []*pb.RequestOp{getOp(get)}})
}

func (c *client) anyCompare() *pb.Compare {
	compare := &pb.Compare{Key: []byte(c.anyKey()), Result: pb.Compare_CompareResult(c.rng.IntN(len(pb.Compare_CompareResult_name)))}
	compare.Target = pb.Compare_VERSION
	compare.TargetUnion = &pb.Compare_Version{Version: c.rng.Int64N(4)}
	if c.oneIn(2) {
		compare.Target = pb.Compare_CREATE
		compare.TargetUnion = &pb.Compare_CreateRevision{CreateRevision: c.recentRevision()}
	}
	return compare
}

// anyOps changes each key at most once, as etcd demands.
func (c *client) anyOps() (ops []*pb.RequestOp) {
	for _, i := range c.rng.Perm(sharedKeys)[:c.rng.IntN(5)] {
		switch c.rng.IntN(4) {
		case 0:
			ops = append(ops, getOp(c.get()))
		case 1:
			r := &pb.DeleteRangeRequest{Key: []byte(sharedKey(i)), PrevKv: true}
			ops = append(ops, &pb.RequestOp{Request: &pb.RequestOp_RequestDeleteRange{RequestDeleteRange: r}})
		default:
			ops = append(ops, putOp(c.put(sharedKey(i), 0)))
		}
	}
	return ops
}

func putOp(r *pb.PutRequest) *pb.RequestOp {
	return &pb.RequestOp{Request: &pb.RequestOp_RequestPut{RequestPut: r}}
}

func getOp(r *pb.RangeRequest) *pb.RequestOp {
	return &pb.RequestOp{Request: &pb.RequestOp_RequestRange{RequestRange: r}}
}

// recentRevision may have been compacted, or be just ahead.
func (c *client) recentRevision() int64 {
	c.mu.Lock()
	defer c.mu.Unlock()
	return max(1, c.newest+2-c.rng.Int64N(40))
}

func (c *client) read() {
	r := c.get()
	r.Serializable = c.oneIn(6)
	if c.oneIn(3) {
		r.Revision = c.recentRevision()
	}
	c.call(r)
}

func (c *client) compact() {
	if revision := c.log.next.Load() - 1 - c.rng.Int64N(20); revision > 1 {
		c.call(&pb.CompactionRequest{Revision: revision})
	}
	c.rest(0, 2*time.Second)
}
