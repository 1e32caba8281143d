package retention

import "github.com/ringfort/ringfort/shardmap"

// Log is the extent of the leader's log. The entry at First serves only as the predecessor of the
// next one, so a member that needs First or less cannot be served from the log.
type Log struct {
	First, Last uint64
}

// Member is what the leader has learned about another replica in its term.
type Member struct {
	ID shardmap.ReplicaID
	// Next is the first index that the member lacks, or will lack once the snapshot that is on its
	// way is installed. It is 0 if the leader does not know.
	Next uint64
}

// Needs remembers what each member needs during one leadership. It is not safe for concurrent use.
type Needs struct {
	lowest uint64
	next   map[shardmap.ReplicaID]uint64
}

// Inherit begins a leadership. announced is the last index that an earlier leader announced, or 0
// if there was none, in which case the whole log counts as needed.
func Inherit(announced uint64, log Log) *Needs {
	return &Needs{lowest: max(announced, log.First+1)}
}

// Lowest returns the lowest index that any of the members needs. A member that has not answered yet
// is assumed to need what was retained when the leader first saw it. A member that the log no longer
// reaches needs nothing until its snapshot begins.
func (n *Needs) Lowest(log Log, members []Member) uint64 {
	next := make(map[shardmap.ReplicaID]uint64, len(members))
	lowest := log.Last + 1
	for _, m := range members {
		index := m.Next
		if index == 0 {
			index = n.assumed(m.ID)
		}
		next[m.ID] = index
		if index > log.First {
			lowest = min(lowest, index)
		}
	}
	n.lowest, n.next = lowest, next
	return lowest
}

func (n *Needs) assumed(id shardmap.ReplicaID) uint64 {
	if index, seen := n.next[id]; seen {
		return index
	}
	return n.lowest
}
