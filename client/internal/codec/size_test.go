package codec

import (
	"encoding/json"
	"runtime"
	"strings"
	"testing"

	"github.com/ringfort/ringfort/internal/testing/samples"
)

// checkSize compares the estimate for some JSON with what its decoded values keep on the heap.
func checkSize[V any](t *testing.T, data string) {
	t.Helper()
	liveBytes := func() int {
		var stats runtime.MemStats
		runtime.GC()
		runtime.GC() // The first collection only demotes the contents of pools.
		runtime.ReadMemStats(&stats)
		return int(stats.HeapAlloc)
	}
	values := make([]V, 200)
	before := liveBytes()
	for i := range values {
		if err := json.Unmarshal([]byte(data), &values[i]); err != nil {
			t.Fatal(err)
		}
	}
	actual := (liveBytes() - before) / len(values)
	if got := SizeBehind(&values[0]); got < actual*2/3 || got > 2*actual {
		t.Errorf("%T: estimated %d bytes for %d, from %d bytes of JSON", values[0], got, actual, len(data))
	}
}

func TestTheSizeOfAValueIsNearItsMemory(t *testing.T) {
	order, err := json.Marshal(samples.Nested())
	if err != nil {
		t.Fatal(err)
	}
	list := func(element string) string { return "[" + strings.Repeat(element+",", 99) + element + "]" }
	checkSize[samples.Order](t, string(order))
	checkSize[any](t, string(order))
	checkSize[[]int64](t, list("0"))
	checkSize[[]*samples.Line](t, list("{}"))
	checkSize[[]map[string]int](t, list(`{"a":1}`))
}

func TestTheSizeOfAValueLeavesOutCyclesAndHiddenState(t *testing.T) {
	type node struct {
		Next   *node
		List   []any
		hidden *[1 << 20]byte
	}
	n := &node{List: make([]any, 1), hidden: new([1 << 20]byte)}
	n.Next, n.List[0] = n, n.List
	if got := SizeBehind(&n); got == 0 || got > 200 {
		t.Errorf("estimated %d bytes", got)
	}
}
