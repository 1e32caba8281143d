package restores

import (
	"bytes"
	"testing"

	"github.com/ringfort/ringfort/shardmap"
)

func TestBK7_ADamagedCheckpointIsIgnored(t *testing.T) {
	c, slots := NewCheckpoint("a", nil), shardmap.Arc{To: blockSlots}
	c.set(slots, tally{Records: 12, Digest: 34})
	saved := c.Encode()
	for bit := range 8 * len(saved) {
		flipped := bytes.Clone(saved)
		flipped[bit/8] ^= 1 << (bit % 8)
		for _, data := range [][]byte{saved, flipped, saved[:bit/8]} {
			if _, found := NewCheckpoint("a", data).get(slots); found != bytes.Equal(data, saved) {
				t.Fatalf("%q is used: %t", data, found)
			}
		}
	}
}
