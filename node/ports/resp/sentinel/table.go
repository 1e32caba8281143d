package sentinel

import (
	"cmp"

	"github.com/cespare/xxhash/v2"

	peerv1 "github.com/ringfort/ringfort/api/peer/v1"
)

// groups and groupOf are part of the protocol between nodes.
const groups = 32

func groupOf(name string) int { return int(xxhash.Sum64String(name) % groups) }

// table has the master of each group, or nil. Its entries are immutable.
type table [groups]*peerv1.SentinelMaster

// supersedes is a total order, so tables converge however they are merged (SE1). Within an epoch, the
// earlier decision wins, because clients may be following it already.
func supersedes(a, b *peerv1.SentinelMaster) bool {
	return cmp.Or(
		cmp.Compare(a.GetEpoch(), b.GetEpoch()),
		cmp.Compare(b.GetChosenUs(), a.GetChosenUs()),
		cmp.Compare(a.GetNode(), b.GetNode()),
		cmp.Compare(a.GetAddress(), b.GetAddress()),
	) > 0
}

// merge keeps the newest master of each group.
func (t *table) merge(masters []*peerv1.SentinelMaster) {
	for _, master := range masters {
		if master.Group < groups && supersedes(master, t[master.Group]) {
			t[master.Group] = master
		}
	}
}

func (t *table) entries() (masters []*peerv1.SentinelMaster) {
	for _, master := range t {
		if master != nil {
			masters = append(masters, master)
		}
	}
	return masters
}
