package command

import (
	"testing"

	kvv1 "github.com/ringfort/ringfort/api/kv/v1"
)

// A purge or a step of an index changes the head and the records, but not the version of the key.
func TestLR3_RecordsThatAreOlderThanTheirHeadAreTorn(t *testing.T) {
	for shardVersion, want := range map[uint64]bool{19: true, 20: false, 21: false} {
		v := NewView(testEnv, [][]byte{[]byte("k")}, []*kvv1.Answer{{Found: true, Version: 10, ShardVersion: 20}}, Source{})
		_, _ = v.recordsIn(&kvv1.Answer{Found: true, Version: 10, ShardVersion: shardVersion}, v.entries[0])
		if v.Torn() != want {
			t.Errorf("a head from shard version 20 with records from %d is torn: %t", shardVersion, v.Torn())
		}
	}
}
