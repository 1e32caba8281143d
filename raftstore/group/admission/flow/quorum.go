package flow

import "time"

// maxStoreLag is how long a follower may lack an entry and still count toward the quorum.
const maxStoreLag = time.Second

// Voter is another voter of a shard, as its leader sees it.
type Voter struct {
	// Current says that it answers, and has stored the entries that are due.
	Current bool
	// Strained says that it declines entries or defers applying them.
	Strained bool
}

// Needed reports whether a shard with so many voters cannot commit without others[i]. The leader is
// among the voters unless it is being removed.
//
// A strained voter does not relieve a current one, or two slow followers would each leave the work to
// the other. It does relieve one that is behind, which would take longer to be of use.
func Needed(others []Voter, i, voters int) bool {
	remaining := voters - len(others)
	for j, other := range others {
		if j != i && other.Current && (!other.Strained || !others[i].Current) {
			remaining++
		}
	}
	return remaining <= voters/2
}

// horizon tells which of a leader's entries its followers should have by now. The zero value is ready
// for use.
type horizon struct {
	due, next uint64
	at        time.Duration
}

// advance takes the leader's last index, and returns the one that it had one to two maxStoreLag ago.
func (h *horizon) advance(now time.Duration, last uint64) (due uint64) {
	if now-h.at >= maxStoreLag {
		h.due, h.next, h.at = h.next, last, now
	}
	return h.due
}
