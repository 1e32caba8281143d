package backup_test

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/ringfort/ringfort/client"
	"github.com/ringfort/ringfort/cluster/backup/restores"
)

// Shards apply their parts of a transaction at different times, so even one moment of the cluster
// can have only half of it.
func TestSB2_AMomentWithHalfATransactionIsHeldBack(t *testing.T) {
	tape := newTape(t)
	tape.backUp(nil, [quarters]uint64{})
	primary, tail := tape.follow([quarters]uint64{}), restores.NewTail(tape.store, nil)
	cursor := restores.Cursor{Cluster: tape.base.ClusterID, Applied: tape.base.Position(), Read: tape.base.Position()}
	for _, step := range []struct {
		recorded []client.Changes
		want     string
	}{
		{[]client.Changes{put(5, 0, "a"), put(10, 1, "a"), put(12, 0, "a"), put(13, 0, "c")}, "a@5 c@13"},
		{[]client.Changes{put(15, 0, "c")}, "c@15"},
		{[]client.Changes{put(20, 1, "b")}, "a@10 a@12 b@20"},
	} {
		primary.receive(step.recorded...)
		primary.MarkMoment()
		primary.segment()
		advance, err := tail.Next(t.Context(), cursor, tape.now, true)
		if err != nil || advance == nil {
			t.Fatalf("got no advance to %q: %v", step.want, err)
		}
		var applied []string
		tape.must(tail.Changes(t.Context(), &cursor, advance, func(changes []restores.SlotChange) error {
			for _, c := range changes {
				applied = append(applied, fmt.Sprintf("%s@%d", c.GetKey(), c.Version))
			}
			return nil
		}))
		slices.Sort(applied)
		if got := strings.Join(applied, " "); got != step.want {
			t.Fatalf("the standby applies %q, want %q", got, step.want)
		}
		cursor = advance.To
	}
}
