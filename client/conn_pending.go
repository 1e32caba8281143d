package client

import (
	kvv1 "github.com/ringfort/ringfort/api/kv/v1"
	"github.com/ringfort/ringfort/api/wire"
	"github.com/ringfort/ringfort/internal/kverr"
)

// This file matches answers to the calls that wait for them. A retried write queues behind its earlier
// attempts, so on a slow shard it would never finish if only the answer to the latest one counted.

// sentAttempt identifies an attempt. A connection never uses an id twice.
type sentAttempt struct {
	conn *conn
	id   uint64
}

func (n *conn) addPendingLocked(c *call) {
	n.pending[c.try.id] = c
	for _, earlier := range c.overdue {
		if earlier.conn != n {
			continue
		}
		if n.overdue == nil {
			n.overdue = make(map[uint64]*call)
		}
		n.overdue[earlier.id] = c
	}
}

func (n *conn) removePendingLocked(c *call) {
	delete(n.pending, c.try.id)
	for _, earlier := range c.overdue {
		if earlier.conn == n {
			delete(n.overdue, earlier.id)
		}
	}
	n.queue.removeInFlight(c)
}

// answeredLocked returns the pending call that an answer belongs to. All attempts of a write have one
// request id, so the shard's decision holds for all of them. A refusal holds only for its own attempt.
func (n *conn) answeredLocked(a *kvv1.Answer) (*call, bool) {
	if c, ok := n.pending[a.GetId()]; ok {
		return c, true
	}
	c, ok := n.overdue[a.GetId()]
	return c, ok && (a.GetError() == nil || kverr.KindOf(wire.ErrorFromProto(a.GetError())).Decided())
}
