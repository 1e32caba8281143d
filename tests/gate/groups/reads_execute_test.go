package groups

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"github.com/ringfort/ringfort/internal/kverr"
	"github.com/ringfort/ringfort/raftstore/state/replica"
	"github.com/ringfort/ringfort/raftstore/storetest"
)

// A read that begins while keys are being taken out of the database must not answer that
// they never were.
func TestAReadThatBeganDuringAnExcisionIsRefused(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := storetest.NewCluster(t, 1)
		c.Create(storetest.Record(2, storetest.WholeRing, 1))
		g := c.Leader(2)
		storetest.MustPut(t, g, "a", "1")
		read := func(done func()) (call *replica.Read, err *error, found *bool) {
			err, found = new(error), new(bool)
			call = &replica.Read{Keys: [][]byte{[]byte("a")}, Deadline: time.Now().Add(time.Minute),
				Done: func(values []replica.Value, _ uint64, e error) {
					*err, *found = e, len(values) == 1 && values[0].Found
					done()
				}}
			return call, err, found
		}
		g.Applied().BeginExcision() // as Retire does, before it flushes and excises
		first, _, _ := read(func() {
			if err := g.Engine().Excise(context.Background(), storetest.WholeRing); err != nil {
				t.Error(err)
			}
		})
		second, err, found := read(func() {})
		g.Reads().Execute(first, second) // from one view
		if kverr.KindOf(*err) != kverr.Unavailable {
			t.Errorf("the read of an excised key: found %t, error %v", *found, *err)
		}
	})
}
