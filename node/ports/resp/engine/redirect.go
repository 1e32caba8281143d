package engine

import (
	"slices"
	"time"

	kvv1 "github.com/ringfort/ringfort/api/kv/v1"
	"github.com/ringfort/ringfort/node/data/executor"
	"github.com/ringfort/ringfort/node/ports/resp/command"
	"github.com/ringfort/ringfort/node/ports/resp/protocol"
	"github.com/ringfort/ringfort/shardmap"
)

// acceptLeader decides between MOVED and forwarding. The executor calls it concurrently.
func (s *Session) acceptLeader(leader shardmap.LeaderHint) bool {
	address := s.client.Locate(leader)
	if address != "" {
		s.addresses.Store(string(leader.Node), address)
	}
	return address != ""
}

// redirectFor returns MOVED for a command of which no operation was served (RP3), and otherwise null. The
// executor answers NOT_LEADER only after acceptLeader has agreed.
func (s *Session) redirectFor(ops []*kvv1.Operation, answers []*kvv1.Answer) protocol.Value {
	served := func(a *kvv1.Answer) bool { return a.Error.GetKind() != kvv1.ErrorKind_ERROR_KIND_NOT_LEADER }
	if len(answers) == 0 || slices.ContainsFunc(answers, served) {
		return protocol.Null
	}
	if s.moved == nil {
		s.moved = make(map[shardmap.Slot]protocol.Value)
	}
	slot := shardmap.SlotOf(ops[0].Key)
	address, _ := s.addresses.Load(answers[0].Leader.GetNodeId())
	s.moved[slot] = protocol.Errorf("MOVED %d %s", slot, address)
	return s.moved[slot]
}

// alreadyMoved repeats a redirect that the client has not received yet. Serving the command instead would
// let it overtake the one that the client is about to send again (RP2).
func (s *Session) alreadyMoved(keys [][]byte) protocol.Value {
	if len(s.moved) > 0 && len(keys) > 0 {
		return s.moved[shardmap.SlotOf(keys[0])]
	}
	return protocol.Null
}

// RepliesSent ends the repetition of redirects.
func (s *Session) RepliesSent() { clear(s.moved) }

// mayRedirect reports whether a command is likely to get MOVED, which a shared view never answers.
func (s *Session) mayRedirect(keys [][]byte) bool {
	return s.alreadyMoved(keys).IsError() || s.client.Locate != nil && !s.executor.Leads(keys[0])
}

// Redirect returns MOVED if the client should take keys of one slot to another node, and otherwise null.
func (s *Session) Redirect(keys [][]byte, retryTimeout time.Duration) protocol.Value {
	if moved := s.alreadyMoved(keys); moved.IsError() || !s.mayRedirect(keys) {
		return moved
	}
	probe := []*kvv1.Operation{command.Probe(keys[0])}
	return s.redirectFor(probe, s.do(probe, executor.Mode{Redirect: s.acceptLeader, RetryTimeout: retryTimeout}))
}
