package command

import (
	"testing"

	kvv1 "github.com/ringfort/ringfort/api/kv/v1"
	"github.com/ringfort/ringfort/internal/collection"
)

// The version of a collection may change, so only the replies tell whether a script saw one moment.
func TestRP5_AViewHoldsOnlyWhereItsQueriesGetTheSameReplies(t *testing.T) {
	length := func(n int64) collection.Reply { return collection.Reply{Kind: collection.KindInt, Int: n} }
	key, query := []byte("list"), collection.NewCommand("llen")
	query.Expect = length(3).Digest()
	v := NewView(testEnv, [][]byte{key}, []*kvv1.Answer{{Found: true, Version: 10}}, Source{})
	v.journal.leaves = []*kvv1.Leaf{{Key: key, Value: query.Encode()}}

	later := []*kvv1.Answer{{Found: true, Version: 11}}
	for n, want := range map[int64]bool{3: true, 4: false} {
		if got := v.HoldsAt(later, []*kvv1.Answer{{Value: length(n).Encode()}}); got != want {
			t.Errorf("a view that counted 3 elements holds at a moment with %d: %t", n, got)
		}
	}
}
