package group

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/hashicorp/raft"

	"github.com/ringfort/ringfort/internal/kverr"
	"github.com/ringfort/ringfort/raftstore/group/applied"
	"github.com/ringfort/ringfort/raftstore/group/role"
	"github.com/ringfort/ringfort/raftstore/state"
	"github.com/ringfort/ringfort/raftstore/transport"
	"github.com/ringfort/ringfort/shardmap"
)

// MemberChange is one change of a shard's members. Exactly one of Learn, Promote and
// Remove is set.
type MemberChange struct {
	// Epoch is the member epoch that the change was planned on (F2).
	Epoch uint64
	// Learn adds a replica that gets the log and does not vote. It has to run already, see
	// CreateBlank.
	Learn shardmap.Replica
	// Promote makes a learner a voter, once it has what is committed.
	Promote shardmap.ReplicaID
	// Remove takes a replica out. It goes on running, without being told anything, until it
	// is retired.
	Remove shardmap.ReplicaID
	// After is a learner that takes the place of a removed replica, which stays until it has
	// what is committed; 0 for none.
	After shardmap.ReplicaID
	// Source suggests the node that sends the learner its snapshot. It may be empty.
	Source shardmap.NodeID
}

// ChangeMembers changes the shard's members through its log, if this replica leads, and
// returns the record that came of it. A repeated change that is there already is no error.
// When ctx ends first the outcome is unknown: the record tells, sooner or later.
//
// All nodes of the shard must run a build that takes a record's members from the
// configuration; 29ead54 leaves them as they were.
//
// Raft's future is not waited for, since it may never resolve (docs/design/replication.md); what counts is
// the record, which follows the configuration.
func (g *Group) ChangeMembers(ctx context.Context, c MemberChange) (shardmap.Record, error) {
	t := g.role.Leadership()
	if t == nil || !t.Ready() {
		return shardmap.Record{}, g.role.Unavailable()
	}
	if !g.changing.CompareAndSwap(false, true) {
		return shardmap.Record{}, kverr.New(kverr.Conflict, "shard %d: another membership change is in progress", g.shard)
	}
	defer g.changing.Store(false)
	if c.Source != "" { // before the change, with which Raft begins to send
		g.role.Transport().SuggestSource(max(c.Learn.ID, c.Promote, c.After), c.Source)
	}
	now := g.applied.Current()
	if err := g.applied.Frozen(); err != nil {
		return now.Record, err
	}
	if !g.role.MembersApplied(now.Record) {
		return now.Record, kverr.New(kverr.Conflict, "shard %d: an earlier membership change has not been applied yet", g.shard)
	}
	if done(c, now.Record) {
		return now.Record, nil
	}
	if err := admitChange(c, now.Record); err != nil {
		return now.Record, err
	}
	if learner := max(c.Promote, c.After); learner != 0 { // at most one is set
		if err := g.awaitLearner(ctx, t, now.Record, learner); err != nil {
			return now.Record, err
		}
	}
	if err := g.keepsQuorum(t, c, now.Record); err != nil {
		return now.Record, err
	}
	g.changeAsked.Store(true) // before the look at transferring: handOverNow does the reverse
	defer g.changeAsked.Store(false)
	if g.role.Transferring() { // raft would refuse the change, in silence
		return now.Record, kverr.New(kverr.Conflict, "shard %d: a leadership transfer is in progress", g.shard)
	}
	g.askForChange(c, now)
	if err := g.role.PollUntil(ctx, t, func() bool { return done(c, g.Record()) }); err != nil {
		return now.Record, kverr.New(kverr.OutcomeUnknown, "shard %d: membership change: %w", g.shard, err)
	}
	return g.Record(), nil
}

// done reports whether the record is as the change would have it.
func done(c MemberChange, rec shardmap.Record) bool {
	at := func(id shardmap.ReplicaID) int {
		return slices.IndexFunc(rec.Replicas, func(r shardmap.Replica) bool { return r.ID == id })
	}
	switch {
	case c.Learn.ID != 0:
		return at(c.Learn.ID) >= 0
	case c.Promote != 0:
		i := at(c.Promote)
		return i >= 0 && rec.Replicas[i].Role == shardmap.Voter
	}
	return at(c.Remove) < 0
}

// admitChange refuses what was planned on other members, or makes no sense.
func admitChange(c MemberChange, rec shardmap.Record) error {
	refuse := func(format string, args ...any) error {
		return kverr.New(kverr.Conflict, "shard %d: "+format, append([]any{rec.Shard}, args...)...)
	}
	if c.Epoch != rec.MemberEpoch {
		return refuse("the membership epoch is %d, but the change was planned for epoch %d", rec.MemberEpoch, c.Epoch)
	}
	if _, taken := rec.On(c.Learn.Node); c.Learn.ID != 0 && taken {
		return refuse("node %s already has a replica of this shard", c.Learn.Node.Short())
	}
	return nil
}

// keepsQuorum refuses a change after which a majority of the voters would not answer:
// nothing could be committed any more, the way back included.
func (g *Group) keepsQuorum(t *role.Leadership, c MemberChange, rec shardmap.Record) error {
	if c.Remove == g.replica {
		return kverr.New(kverr.Conflict, "shard %d: replica %d is the leader: transfer leadership first", g.shard, c.Remove)
	}
	voters, answer := 0, 0
	for _, r := range rec.Replicas {
		if r.ID == c.Remove || r.Role != shardmap.Voter && r.ID != c.Promote {
			continue
		}
		voters++
		p, known := g.role.Transport().FollowerProgress(transport.ServerID(r.Node, r.ID))
		if r.ID == g.replica || known && p.Term == t.Term && time.Since(p.LastContact) <= g.env.Roles.Election.Timeout() {
			answer++
		}
	}
	if answer <= voters/2 {
		return kverr.New(kverr.Unavailable, "shard %d: membership change rejected: only %d of %d voters would be reachable", g.shard, answer, voters)
	}
	return nil
}

// silentAfter is how long a member may leave its leader without an answer before others may
// take its place at once.
const silentAfter = 5 * time.Second

// Silent are the members that have not answered this leader for some seconds.
func (g *Group) Silent() (silent []shardmap.ReplicaID) {
	for _, r := range g.Record().Replicas {
		p, known := g.role.Transport().FollowerProgress(transport.ServerID(r.Node, r.ID))
		if r.ID != g.replica && known && silentFor(p) > silentAfter {
			silent = append(silent, r.ID)
		}
	}
	return silent
}

// LacksCopy reports whether this replica leads, and fewer than so many voters answer and have the
// shard's data.
func (g *Group) LacksCopy(factor int) bool {
	if g.role.Leadership() == nil {
		return false
	}
	copies := 0
	for _, r := range g.Record().Replicas {
		p, known := g.role.Transport().FollowerProgress(transport.ServerID(r.Node, r.ID))
		missing := known && (p.Snapshot || silentFor(p) > silentAfter)
		if r.Role == shardmap.Voter && !missing {
			copies++
		}
	}
	return copies < factor
}

// silentFor is how long a member has not answered, since it was first sent something at most.
func silentFor(p transport.Progress) time.Duration {
	if p.LastContact.IsZero() {
		return time.Since(p.Moved)
	}
	return time.Since(p.LastContact)
}

// SentTo is how much of the shard's data a member has received under this leader, and how much that is
// in all, as it was estimated.
func (g *Group) SentTo(member shardmap.Replica) (sent, total uint64) {
	p, _ := g.role.Transport().FollowerProgress(transport.ServerID(member.Node, member.ID))
	return p.SnapshotSent, p.SnapshotBytes
}

// RateTo is the recent bytes per second of that transfer, or 0 if they are unknown.
func (g *Group) RateTo(member shardmap.Replica) uint64 {
	p, _ := g.role.Transport().FollowerProgress(transport.ServerID(member.Node, member.ID))
	return p.SnapshotRate
}

// awaitLearner waits until a learner has what is committed, twice in a row: the first
// time may have taken so long that it is far behind again, and as a voter it would hold
// the others up. It gives up when the learner is silent, which nobody else should wait for.
func (g *Group) awaitLearner(ctx context.Context, t *role.Leadership, rec shardmap.Record, learner shardmap.ReplicaID) error {
	i := slices.IndexFunc(rec.Replicas, func(r shardmap.Replica) bool { return r.ID == learner })
	if i < 0 {
		return kverr.New(kverr.Conflict, "shard %d: replica %d is not a member", g.shard, learner)
	}
	id := transport.ServerID(rec.Replicas[i].Node, learner)
	for range 2 {
		goal, silent := g.role.Raft().CommitIndex(), false
		if err := g.role.PollUntil(ctx, t, func() bool {
			p, known := g.role.Transport().FollowerProgress(id)
			silent = known && !p.Snapshot && silentFor(p) > silentAfter
			return silent || known && p.Term == t.Term && p.Acked >= goal
		}); err != nil {
			return fmt.Errorf("shard %d: replica %d has not caught up: %w", g.shard, learner, err)
		}
		if silent {
			return kverr.New(kverr.Conflict, "shard %d: the new replica on node %s is unreachable", g.shard, rec.Replicas[i].Node.Short())
		}
	}
	return nil
}

// askForChange has raft append the change. Whether it does is seen in the record only.
func (g *Group) askForChange(c MemberChange, on *applied.State) {
	rec, index, limit := on.Record, on.Configuration, g.env.Roles.Election.Timeout()
	server := func(id shardmap.ReplicaID) (raft.ServerID, raft.ServerAddress) {
		i := slices.IndexFunc(rec.Replicas, func(r shardmap.Replica) bool { return r.ID == id })
		name := transport.ServerID(rec.Replicas[i].Node, id)
		return name, raft.ServerAddress(name)
	}
	switch {
	case c.Learn.ID != 0:
		id := transport.ServerID(c.Learn.Node, c.Learn.ID)
		g.role.Raft().AddNonvoter(id, raft.ServerAddress(id), index, limit)
	case c.Promote != 0:
		id, address := server(c.Promote)
		g.role.Raft().AddVoter(id, address, index, limit)
		// The new voter may have to acknowledge another entry before the promotion can commit (S8).
		// This one belongs to no term, so it changes nothing.
		g.role.Raft().Apply(new(state.Entry).AppendTo(nil), 0)
	default:
		id, _ := server(c.Remove)
		g.role.Raft().RemoveServer(id, index, limit)
	}
}
