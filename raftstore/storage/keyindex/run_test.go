package keyindex

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/ringfort/ringfort/shardmap"
)

var firstJob = shardmap.Arc{To: buildSlots}

func TestIX1_ABuildOfSeveralRunsRestsOnlyForClients(t *testing.T) {
	var keys []string
	for tag := keysIn(firstJob, "t", 1)[0]; len(keys) < runBytes/3000; {
		keys = append(keys, fmt.Sprint("{", tag, "}", len(keys), strings.Repeat("x", 4000)))
	}
	for _, idle := range []bool{false, true} {
		onNode(t, func(t *testing.T, n *node) {
			n.put(keys...)
			n.Enable()
			n.idle = idle
			began := time.Now()
			if n.settle(); (time.Since(began) == 0) != idle {
				t.Errorf("idle %t: the builder rested for %s", idle, time.Since(began))
			}
			if got := len(n.entries()); got != len(keys) {
				t.Errorf("%d of %d keys have an entry", got, len(keys))
			}
		})
	}
}

func TestIX1_ARunIsSortedAndSkipsOnlyKeysThatAreGone(t *testing.T) {
	onNode(t, func(t *testing.T, n *node) {
		keys := slices.Sorted(slices.Values(keysIn(firstJob, "k", 1500)))
		n.put(keys...)
		n.Enable()
		last := len(keys) - 1
		n.afterFirstChunk(func() {
			n.wantEntries(keys[:min(len(n.entries()), last-1)])
			n.apply(func(b *Batch) { n.must(b.Delete(dataKey(keys[last]))) })
			n.deleted.Load().add([]byte(keys[last-1])) // a false positive
		})
		n.wantEntries(keys[:last])
	})
}
