package transport

import (
	"slices"
	"time"

	peerv1 "github.com/ringfort/ringfort/api/peer/v1"
	"github.com/ringfort/ringfort/shardmap"
)

// Two questions for linearizable reads, which are answered beside raft's main loop: a
// leader asks voters whether its term is still theirs (Confirm), and a follower asks its
// leader up to which index it must have applied (ReadIndex).

// Confirmation is a node's answer to a confirm.
type Confirmation struct {
	Same       []bool   // for each question in order: the replica's term is still the one asked about
	WallMicros uint64   // the node's wall clock (rule T1)
	Times      []uint64 // for each question, what it is known of the shard's time, in µs; or none at all
}

// ConfirmFunc answers questions. It is called from the goroutine that reads a
// stream and must not block.
type ConfirmFunc func(qs []*peerv1.TermQuestion) Confirmation

// OnConfirm sets who answers the confirms of other nodes. Call it before there
// is traffic; until then they are refused as busy.
func (n *Network) OnConfirm(f ConfirmFunc) {
	n.confirm.Store(&f)
}

// Confirm puts term questions to another node, in one message. A node that is
// known to be down fails at once. qs must not be changed afterwards. done is called exactly once, with one answer
// per question or with an error; it may be called before Confirm returns, and
// otherwise from the goroutine that reads the stream, so it must not block.
//
// Every answer was given after Confirm was called: a round whose readers are
// fixed before it calls (rule R3) may trust the answers for all of them.
func (n *Network) Confirm(node shardmap.NodeID, qs []*peerv1.TermQuestion, deadline time.Duration,
	done func(Confirmation, error)) {
	l, err := n.link(node, peerv1.Lane_LANE_CONTROL)
	if err == nil {
		_, err = l.submit(&peerv1.Message{Confirm: &peerv1.Confirm{Questions: qs}}, &call{
			expire: max(deadline, 1), // 0 would mean for ever
			finish: func(m *peerv1.Message, err error) {
				r := m.GetConfirmResult()
				times := r.GetShardTimeUs()
				if err == nil && (len(r.GetSameTerm()) != len(qs) || len(times) != 0 && len(times) != len(qs)) {
					err = errMismatch(node)
				}
				if err != nil {
					done(Confirmation{}, err)
					return
				}
				done(Confirmation{r.GetSameTerm(), r.GetWallUs(), times}, nil)
			},
		})
	}
	if err != nil {
		done(Confirmation{}, err)
	}
}

// answerConfirm answers at once: a confirm asks about memory only, and waiting
// behind a raft main loop that waits for a disk would make every read as slow.
func (in *inbound) answerConfirm(m *peerv1.Message) {
	answer := in.net.confirm.Load()
	if answer == nil {
		in.refuse(rpcRefOf(m), peerv1.Refusal_REFUSAL_BUSY, "")
		return
	}
	c := (*answer)(m.GetConfirm().GetQuestions())
	in.answer(rpcRefOf(m), &peerv1.Message{ConfirmResult: &peerv1.ConfirmResult{
		SameTerm: c.Same, WallUs: c.WallMicros, ShardTimeUs: c.Times,
	}})
}

// ReadIndexFunc answers up to where replicas of groups must have applied to show
// what was acknowledged before the call, one index per group in order and 0 where
// this node cannot say. It is called from the goroutine that reads a stream and must
// not block; answer is called once, then or later, from any goroutine.
type ReadIndexFunc func(groups []uint64, answer func(indexes []uint64))

// OnReadIndex sets who answers other nodes' questions for indexes. Call it before
// there is traffic; until then they are refused as busy.
func (n *Network) OnReadIndex(f ReadIndexFunc) { n.readIndex.Store(&f) }

// ReadIndex asks another node for the indexes of groups, in one message. A node that
// is known to be down fails at once. groups must not be changed afterwards. done is
// called exactly once, with one index per group or with an error; it may be called
// before ReadIndex returns, and must not block.
//
// Every index was found after ReadIndex was called: reads that were handed over
// before may trust it (rule R3).
func (n *Network) ReadIndex(node shardmap.NodeID, groups []uint64, deadline time.Duration, done func(indexes []uint64, err error)) {
	l, err := n.link(node, peerv1.Lane_LANE_CONTROL)
	if err == nil {
		_, err = l.submit(&peerv1.Message{ReadIndex: &peerv1.ReadIndex{Groups: groups}}, &call{
			reads:  groups,
			expire: max(deadline, 1), // 0 would mean for ever
			finish: func(m *peerv1.Message, err error) {
				r := m.GetReadIndexResult()
				if err == nil && len(r.GetIndexes()) != len(groups) {
					err = errMismatch(node)
				}
				if err != nil {
					done(nil, err)
					return
				}
				done(r.GetIndexes(), nil)
			},
		})
	}
	if err != nil {
		done(nil, err)
	}
}

// AbandonReads fails the calls of ReadIndex and Poll that have asked a former leader about this group.
// If it is silent, their readers would otherwise wait for it long after it has been replaced.
func (g *Group) AbandonReads(leader shardmap.NodeID) {
	if l, err := g.net.link(leader, peerv1.Lane_LANE_CONTROL); err == nil {
		l.mu.Lock()
		l.failLocked(errInterrupted(), func(c *call) bool { return slices.Contains(c.reads, g.id) })
	}
}

// answerReadIndex answers when the owner does. If the stream has ended by then, the
// answer is dropped.
func (in *inbound) answerReadIndex(m *peerv1.Message) {
	ref := rpcRefOf(m)
	f := in.net.readIndex.Load()
	if f == nil {
		in.refuse(ref, peerv1.Refusal_REFUSAL_BUSY, "")
		return
	}
	groups := m.GetReadIndex().GetGroups()
	(*f)(groups, func(indexes []uint64) {
		for i := range min(len(groups), len(indexes)) {
			in.net.noteReader(in.node, groups[i], indexes[i])
		}
		in.answer(ref, &peerv1.Message{ReadIndexResult: &peerv1.ReadIndexResult{Indexes: indexes}})
	})
}
