package traffic

import (
	"fmt"
	"math/rand/v2"
	"testing"

	"github.com/ringfort/ringfort/internal/clock"
	"github.com/ringfort/ringfort/raftstore/state"
	"github.com/ringfort/ringfort/shardmap"
)

type keyList [][]byte

func (l *keyList) Key(i int) []byte { return (*l)[i] }

func (*keyList) Txn(int) *state.Txn { return nil }

// BenchmarkServed is the whole cost of recording one key, including its share of closing the periods.
func BenchmarkServed(b *testing.B) {
	for _, tc := range []struct{ rate, batch, keyBytes, shards int }{
		{200_000, 16, 32, 6}, {200_000, 1, 32, 6}, {200_000, 1, 32, 1024}, {200_000, 16, 4096, 6}, {10_000, 1, 32, 6}, {1000, 1, 32, 6},
	} {
		b.Run(fmt.Sprintf("rate=%d/batch=%d/key=%d/shards=%d", tc.rate, tc.batch, tc.keyBytes, tc.shards), func(b *testing.B) {
			keys := make(keyList, 4096)
			for i := range keys {
				keys[i] = fmt.Appendf(nil, "%*d", tc.keyBytes, i)
			}
			now := &testClock{Clock: clock.NewSystem()}
			r := NewRecorder(Options{Clock: now, Random: rand.NewPCG(1, 0), Totals: func() Totals { return Totals{} }})
			b.ReportAllocs()
			b.ResetTimer()
			for i, left := 0, tc.rate; i*tc.batch < b.N; i++ {
				from := i * tc.batch % len(keys)
				r.Served(shardmap.ShardID(2+i%tc.shards), false, &keys, from, from+tc.batch)
				if left -= tc.batch; left <= 0 {
					left = tc.rate
					now.offset.Add(1e6)
					r.advance()
				}
			}
		})
	}
}
