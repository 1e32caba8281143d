package restores

import (
	"testing"

	kvv1 "github.com/ringfort/ringfort/api/kv/v1"
	"github.com/ringfort/ringfort/shardmap"
)

func TestTheChangeIndexStaysWithinItsLimit(t *testing.T) {
	index := newChangeIndex(Selection{Slots: shardmap.Arc{To: shardmap.Slots}}, 100*IndexEntryBytes)
	for n := range int64(5000) {
		index.add(n+1, &kvv1.Change{Kind: kvv1.ChangeKind_CHANGE_KIND_PUT, Key: []byte{byte(n), byte(n >> 8)}})
	}
	if n := len(index.keys); n < 25 || n > 100 {
		t.Errorf("%d keys in slots %v, want 25 to 100", n, index.Slots)
	}
}
