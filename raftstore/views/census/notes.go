package census

import (
	"sync"

	"github.com/ringfort/ringfort/internal/database"
	"github.com/ringfort/ringfort/raftstore/history/changes"
	"github.com/ringfort/ringfort/shardmap"
)

// Notes tell a census where a replica may have new namespaces. The zero value is ready.
type Notes struct {
	mu       sync.Mutex
	slots    map[shardmap.Slot]bool
	replaced bool
}

// Applied notes the namespaces among changes that views already show.
func (n *Notes) Applied(entries []changes.Entry) {
	for _, entry := range entries {
		for i := range entry.Changes {
			if db, _ := database.Split(entry.Changes[i].Key); db == database.Namespaces {
				n.note(shardmap.SlotOf(entry.Changes[i].Key))
			}
		}
	}
}

func (n *Notes) note(slot shardmap.Slot) {
	n.mu.Lock()
	defer n.mu.Unlock()
	if n.slots == nil {
		n.slots = make(map[shardmap.Slot]bool)
	}
	n.slots[slot] = true
}

// Replaced notes that the replica has gained or lost keys without changes.
func (n *Notes) Replaced() {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.replaced = true
}

func (n *Notes) take() (slots map[shardmap.Slot]bool, replaced bool) {
	n.mu.Lock()
	defer n.mu.Unlock()
	slots, replaced = n.slots, n.replaced
	n.slots, n.replaced = nil, false
	return slots, replaced
}
