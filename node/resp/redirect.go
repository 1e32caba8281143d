package resp

import (
	"slices"
	"sync"

	kvv1 "github.com/ringfort/ringfort/api/kv/v1"
	"github.com/ringfort/ringfort/node/executor"
	"github.com/ringfort/ringfort/node/resp/protocol"
	"github.com/ringfort/ringfort/shardmap"
)

// redirector decides between MOVED and forwarding. It sends a client only to a node that has just
// confirmed its leadership. During an election the command waits here instead, which spares the client
// a dead address. It belongs to one connection, whose calls of the executor use it concurrently.
type redirector struct {
	conn *conn

	mu        sync.Mutex
	addresses map[shardmap.NodeID]string // of the nodes that were accepted
}

// newRedirector returns nil, which always forwards, unless redirects are wanted.
func (c *conn) newRedirector(wanted bool) *redirector {
	if !wanted {
		return nil
	}
	return &redirector{conn: c}
}

func (r *redirector) mode() executor.Mode {
	if r == nil {
		return executor.Mode{}
	}
	return executor.Mode{Redirect: r.accept}
}

func (r *redirector) accept(leader shardmap.LeaderHint) bool {
	primary := r.conn.opts.Directory.Confirm(r.conn.life, leader)
	if primary == nil {
		return false
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.addresses == nil {
		r.addresses = make(map[shardmap.NodeID]string)
	}
	r.addresses[primary.ID] = primary.Address
	return true
}

// moved returns the redirect for a command of which no operation was served (RP3).
func (r *redirector) moved(ops []*kvv1.Operation, answers []*kvv1.Answer) (protocol.Value, bool) {
	served := func(a *kvv1.Answer) bool { return a.Error.GetKind() != kvv1.ErrorKind_ERROR_KIND_NOT_LEADER }
	if r == nil || len(answers) == 0 || slices.ContainsFunc(answers, served) {
		return protocol.Null, false
	}
	host, port := splitAddress(r.addresses[shardmap.NodeID(answers[0].Leader.GetNodeId())])
	slot := shardmap.SlotOf(ops[0].Key)
	reply := protocol.Errorf("MOVED %d %s:%d", slot, host, port)
	if r.conn.moved == nil {
		r.conn.moved = make(map[shardmap.Slot]protocol.Value)
	}
	r.conn.moved[slot] = reply
	return reply, true
}

// alreadyMoved repeats a redirect that the client has not received yet. Serving the command instead would
// let it overtake the one that the client is about to send again (RP2).
func (c *conn) alreadyMoved(keys [][]byte) (reply protocol.Value, moved bool) {
	if len(c.moved) > 0 && len(keys) > 0 {
		reply, moved = c.moved[shardmap.SlotOf(keys[0])]
	}
	return reply, moved
}

// mayRedirect reports whether a command is likely to get MOVED, which a group never answers.
func (c *conn) mayRedirect(keys [][]byte) bool {
	_, moved := c.alreadyMoved(keys)
	return moved || c.cluster && !c.opts.Executor.Leads(keys[0])
}
