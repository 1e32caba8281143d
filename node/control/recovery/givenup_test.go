package recovery

import (
	"testing"

	"github.com/ringfort/ringfort/raftstore"
	"github.com/ringfort/ringfort/shardmap"
)

func TestRC7_OnlyARecoveryAfterTheReplicasEpochGivesItUp(t *testing.T) {
	for name, tc := range map[string]struct {
		local, current uint64
		want           string
	}{
		"moved":                  {1, 4, ""},
		"recovered":              {1, 1 + Margin, ReasonRecovered},
		"ahead of the survivor":  {7, 1 + Margin, ReasonRecovered},
		"moved after a recovery": {3 + Margin, 6 + Margin, ""},
		"recovered twice":        {3 + Margin, 1 + 2*Margin, ReasonRecovered},
	} {
		stored := []raftstore.StoredReplica{{Record: shardmap.Record{Shard: 2, MemberEpoch: tc.local}}}
		if got := givenUp(nil, shardmap.Record{Shard: 2, MemberEpoch: tc.current}, stored); got != tc.want {
			t.Errorf("%s: got %q, want %q", name, got, tc.want)
		}
	}
}
