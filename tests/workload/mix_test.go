package workload

import (
	"errors"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/ringfort/ringfort/client/kvtest"
	"github.com/ringfort/ringfort/tests/history"
)

// Each case changes one key behind the back of the load, as a faulty store would.
func TestMixNoticesWhatIsLost(t *testing.T) {
	mix := Mix{Prefix: "mix/", Workers: 2, Keys: 3, Gets: 2, Adds: 3, Padding: 10}
	for name, test := range map[string]struct {
		kind  history.Kind
		value func(first history.Op) string // empty deletes the key
	}{
		"a lost key":         {history.Put, func(history.Op) string { return "" }},
		"a lost overwrite":   {history.Put, func(first history.Op) string { return first.Value + mix.padding() }},
		"a lost counter":     {history.Add, func(history.Op) string { return "" }},
		"a lost addition":    {history.Add, func(history.Op) string { return "0" }},
		"too many additions": {history.Add, func(history.Op) string { return "1000" }},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				c := kvtest.NewServer(t).Client()
				l := Start(mix, c, 1, Span{time.Millisecond, 2 * time.Millisecond}, time.Second)
				time.Sleep(200 * time.Millisecond)
				if err := errors.Join(mix.Check(t.Context(), l, c), l.Failed()); err != nil {
					t.Fatal(err)
				}
				ops := l.Ops()
				first := ops[slices.IndexFunc(ops, func(op history.Op) bool { return op.Kind == test.kind })]
				_, err := c.Delete(t.Context(), first.Key)
				if value := test.value(first); err == nil && value != "" {
					_, err = c.Put(t.Context(), first.Key, []byte(value))
				}
				if err != nil {
					t.Fatal(err)
				}
				if mix.Check(t.Context(), l, c) == nil {
					t.Errorf("the change of %s was not noticed", first.Key)
				}
			})
		})
	}
}
