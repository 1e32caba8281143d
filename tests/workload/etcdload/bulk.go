package etcdload

import (
	"fmt"
	"sync"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"google.golang.org/protobuf/proto"

	"github.com/ringfort/ringfort/tests/checker/revisions"
)

const (
	txnOps    = 128 // the most that etcd accepts
	bulkTxns  = revisions.LargeDeletion/txnOps + 1
	bulkStart = "bulk/"
	bulkEnd   = "bulk0"
	// fillTime is how long before a large deletion its keys are written.
	fillTime = 1500 * time.Millisecond
)

func (c *client) deleteInBulk() {
	for _, at := range c.o.LargeDeletions {
		if !c.restUntil(at - fillTime) {
			return
		}
		var lease int64
		var deletion proto.Message = &pb.DeleteRangeRequest{Key: []byte(bulkStart), RangeEnd: []byte(bulkEnd), PrevKv: c.oneIn(4)}
		if c.oneIn(2) {
			lease = c.grant(2 * shortestTTL)
		}
		if lease != 0 {
			deletion = &pb.LeaseRevokeRequest{ID: lease}
		}
		if !c.fill(lease) || lease != 0 && c.oneIn(3) { // that lease expires
			continue
		}
		if c.restUntil(at - c.between(0, 3*c.o.StepTime)) {
			c.deleteWhileCounting(deletion)
		}
	}
}

func (c *client) restUntil(at time.Duration) bool {
	pause := max(0, at-c.o.Now())
	return c.rest(pause, pause)
}

// fill reports whether it has written all keys.
func (c *client) fill(lease int64) bool {
	for done := 0; done < bulkTxns; {
		txn := new(pb.TxnRequest)
		for i := range txnOps {
			value := fmt.Append(nil, c.unique.Add(1))
			txn.Success = append(txn.Success, putOp(&pb.PutRequest{Key: fmt.Appendf(nil, "%s%d", bulkStart, done*txnOps+i), Value: value, Lease: lease}))
		}
		op := c.call(txn)
		if op.Err == nil {
			done++
		} else if !revisions.Transient(op.Err) || !c.rest(retryPause, retryPause) {
			return false
		}
	}
	return true
}

// deleteWhileCounting reads between the steps. Sometimes it leaves the last step to other writers.
func (c *client) deleteWhileCounting(deletion proto.Message) {
	timeout := callTimeout
	if c.oneIn(3) {
		timeout = c.between(c.o.StepTime, 3*c.o.StepTime)
	}
	var deleting sync.WaitGroup
	node := c.anyNode()
	deleting.Go(func() { c.callOn(node, deletion, timeout) })
	for range 6 {
		c.rest(c.o.StepTime/4, c.o.StepTime)
		c.call(&pb.RangeRequest{Key: []byte(bulkStart), RangeEnd: []byte(bulkEnd), Limit: 1, Serializable: c.oneIn(2)})
	}
	deleting.Wait()
}
