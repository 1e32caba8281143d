package writes

import (
	"time"

	"github.com/hashicorp/raft"

	"github.com/ringfort/ringfort/internal/kverr"
	"github.com/ringfort/ringfort/raftstore/group/admission"
	"github.com/ringfort/ringfort/raftstore/group/role"
	"github.com/ringfort/ringfort/raftstore/state"
	"github.com/ringfort/ringfort/raftstore/transport"
)

// Admits returns why this replica, if it leads, would refuse an operation now. Propose refuses a Write
// as a whole, so a caller that wants the rest applied asks first.
func (w *Writer) Admits(op *state.Op) error {
	if w.role.Leadership() == nil {
		return nil
	}
	return w.admission.Check(op)
}

// CheckFollowers notes the pressure on a leader's quorum. The entry that is being offered to a follower
// shows when it no longer declines.
func (w *Writer) CheckFollowers() {
	t, pressed := w.role.Leadership(), false
	if t != nil {
		w.role.Transport().Followers(func(_ raft.ServerID, f transport.Progress) { pressed = pressed || f.Declines() || f.LowSpace })
	}
	if !pressed {
		w.admission.ObserveFollowers(nil)
		return
	}
	set, err := w.role.Voters()
	if err != nil {
		return // what was known still is
	}
	followers := make([]admission.Follower, len(set.Others))
	for i, v := range set.Others {
		followers[i].Reachable = true // until it has had time to answer this leader
		if p, known := w.role.Transport().FollowerProgress(transport.ServerID(v.Node, v.Replica)); known && p.Term == t.Term {
			silent := min(time.Since(p.LastContact), time.Since(p.Moved))
			followers[i] = admission.Follower{
				Reachable: silent <= max(w.shared.Roles.Election.Timeout(), w.shared.Roles.ElectionTime()), LowSpace: p.LowSpace, NoSpace: p.NoSpace, WriteStall: p.WriteStall,
			}
		}
	}
	w.admission.ObserveFollowers(followers)
}

// pacePoll is how soon a proposer that waits notices a new limit or a leadership transfer.
const pacePoll = 100 * time.Millisecond

// paceDelay is how long the next entry must wait. A leadership transfer waits for the queue to drain,
// and nothing is added meanwhile, so it lifts the limit.
func (w *Writer) paceDelay(t *role.Leadership) time.Duration {
	if _, limited := t.Flow.Limit(); !limited || w.role.Transferring() {
		return 0
	}
	return t.Flow.Delay(w.shared.Clock.Mono(), 0)
}

// errLate is the answer to a write whose deadline has passed in the queue.
func (w *Writer) errLate(c *writeCall) error {
	if t := w.role.Leadership(); t != nil && !c.urgent {
		if node, _ := t.Flow.Status(w.shared.Clock.Mono()); node != "" {
			return w.admission.ErrPaced(node)
		}
	}
	return kverr.New(kverr.Deadline, "the write waited in the shard's queue past its deadline")
}
