package operator

import (
	"encoding/json"
	"fmt"
	"math/rand/v2"
	"testing"
	"testing/synctest"

	"github.com/ringfort/ringfort/node/nodetest"
)

func TestCompactReportsWhatItReclaimed(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		o := operate(t, nodetest.Start(t, nodetest.Options{}))
		// Long keys, so that the key index takes as much space as the data. Their deletes must fit in
		// one memtable, or a background compaction may reclaim the space first.
		const keys, keyBytes = 200, 1000
		client, random, key := o.client(), rand.NewChaCha8([32]byte{}), make([]byte, keyBytes/2)
		for range keys {
			_, _ = random.Read(key)
			_, err := client.Put(t.Context(), fmt.Sprintf("old/%x", key), nil)
			o.must(err)
		}
		o.expect(0, "put kept value")
		o.printsBlock("maintenance-compact", 0, "node compact n2", "n2 reclaimed ")
		o.expect(0, "delete-range old/ --yes")
		var got struct {
			Before int `json:"state_bytes_before"`
			After  int `json:"state_bytes_after"`
		}
		o.must(json.Unmarshal([]byte(o.expect(0, "node compact n2 -o json", `"warnings": []`)), &got))
		if got.Before < keys*keyBytes || got.After > got.Before/5 {
			t.Errorf("the state database went from %d to %d bytes", got.Before, got.After)
		}
		o.expect(0, "get kept", "value")
		o.expect(0, "cluster verify")
	})
}
