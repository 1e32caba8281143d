package collection

import "encoding/binary"

// This file keeps the term that a namespace shows to etcd's clients (NS6). It is a section of the head, and no
// part of the state, so patches and backups do not have it: a copy takes a new one before it serves.

// namespaceTerm is zero until a write begins the first term.
type namespaceTerm struct {
	// number is the shard time at the first write of the term. Unlike a counter, it also exceeds the terms of a
	// namespace that was removed, or whose writes were lost.
	number uint64
	// raftTerm is that of the shard at this write. It can go down, when the namespace changes its shard.
	raftTerm uint64
}

func (h *Head) term() (t namespaceTerm) {
	if section := []byte(h.sections[sectionTerm]); len(section) == 16 {
		t.number = binary.BigEndian.Uint64(section)
		t.raftTerm = binary.BigEndian.Uint64(section[8:])
	}
	return t
}

// advanceTerm follows a change of the state. It begins a term if the leader is new, or if writes may have been lost.
func (r *run) advanceTerm(afterLoss bool) {
	last := r.head.term()
	if r.cmd.RaftTerm == 0 || r.cmd.RaftTerm == last.raftTerm && !afterLoss {
		return
	}
	section := binary.BigEndian.AppendUint64(nil, max(last.number+1, r.now))
	r.head.sections[sectionTerm] = string(binary.BigEndian.AppendUint64(section, r.cmd.RaftTerm))
}

// withTerm returns the reply for the outcome of a request. Without a term, it has the form that all nodes know.
func (r *run) withTerm(outcome []byte) Reply {
	if number := r.head.term().number; number != 0 {
		return array(bulk(outcome), integer(int64(number)))
	}
	return bulk(outcome)
}

// cutTerm is the inverse of withTerm.
func cutTerm(reply Reply) (outcome Reply, term int64) {
	if reply.Kind == KindArray && len(reply.Items) == 2 {
		return reply.Items[0], reply.Items[1].Int
	}
	return reply, 0
}
