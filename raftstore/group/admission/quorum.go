package admission

// Quorum is a set of the pressures that a leader cannot avoid by committing without some followers.
type Quorum uint32

// The pressures. Under the last two, a write would only wait and end in doubt.
const (
	QuorumLow     Quorum = 1 << iota // it needs a follower that is low on disk space
	QuorumFull                       // it needs one that declines entries for lack of space
	QuorumStalled                    // it needs one that declines them near a write stall
)

// Has reports whether the set has a pressure.
func (q Quorum) Has(pressure Quorum) bool { return q&pressure != 0 }

// Follower is what a leader knows about another voter.
type Follower struct{ Reachable, LowSpace, NoSpace, WriteStall bool }

// ObserveFollowers takes the other voters of a leader. Without any, there is no pressure.
func (r *Replica) ObserveFollowers(followers []Follower) { r.quorum.Store(uint32(quorumOf(followers))) }

// Quorum returns the pressure on the shard while this replica leads it.
func (r *Replica) Quorum() Quorum { return Quorum(r.quorum.Load()) }

// quorumOf returns the pressure on a shard whose voters are the leader and these followers.
func quorumOf(followers []Follower) (q Quorum) {
	quorumWithout := func(unfit func(Follower) bool) bool {
		fit := 1
		for _, f := range followers {
			if f.Reachable && !unfit(f) {
				fit++
			}
		}
		return fit > (len(followers)+1)/2
	}
	switch {
	case !quorumWithout(func(Follower) bool { return false }):
		return 0 // disks are not the reason
	case !quorumWithout(func(f Follower) bool { return f.NoSpace }):
		q = QuorumFull
	case !quorumWithout(func(f Follower) bool { return f.NoSpace || f.WriteStall }):
		q = QuorumStalled
	}
	if !quorumWithout(func(f Follower) bool { return f.NoSpace || f.LowSpace }) {
		q |= QuorumLow
	}
	return q
}
