package keeper

import (
	"testing"

	"github.com/ringfort/ringfort/shardmap"
)

func TestHF5_AnUnreadableReplicaMayOwnAnyOtherSlot(t *testing.T) {
	owners := SlotOwners{Sound: []shardmap.Arc{{From: 10, To: 20}, {To: 10}}, Unreadable: true}
	if owners.unwanted(shardmap.Arc{To: 20}) || !owners.unwanted(shardmap.Arc{To: 21}) {
		t.Error("exactly the files within the sound replicas must be kept")
	}
}
