package admission

import (
	"sync"
	"testing"
)

// take charges a shard that already holds ownOps and ownBytes.
func (b *nodeBound) take(ops, bytes, ownOps, ownBytes int) bool {
	a := Account{node: b}
	a.ops.Store(int64(ownOps))
	a.bytes.Store(int64(ownBytes))
	return a.Take(ops, bytes) == nil
}

func (b *nodeBound) give(ops, bytes int) { (&Account{node: b}).Release(ops, bytes) }

// P9: whoever asks at the same time, the bound holds, and all comes back.
func TestP9_TheBoundOfANodeHolds(t *testing.T) {
	b := nodeBound{Limits: Limits{ShardOps: 1 << 20, ShardBytes: 1 << 20, NodeOps: 100, NodeBytes: 10_000}}
	var held struct {
		sync.Mutex
		ops, bytes, most, mostBytes, refused int
	}
	var shards sync.WaitGroup
	for i := range 16 {
		shards.Go(func() {
			var mine [][2]int // what is held by this one, the oldest first
			for n := range 2000 {
				size := 1 + (i+n)%17
				bytes := size * (50 + 10*(n%15))
				ok := b.take(size, bytes, 0, 0)
				held.Lock()
				if ok {
					mine = append(mine, [2]int{size, bytes})
					held.ops, held.bytes = held.ops+size, held.bytes+bytes
					held.most, held.mostBytes = max(held.most, held.ops), max(held.mostBytes, held.bytes)
				} else {
					held.refused++
				}
				give := len(mine) > 0 && (!ok || len(mine) > 8)
				if give {
					held.ops, held.bytes = held.ops-mine[0][0], held.bytes-mine[0][1]
				}
				held.Unlock()
				if give {
					b.give(mine[0][0], mine[0][1])
					mine = mine[1:]
				}
			}
			for _, m := range mine {
				held.Lock()
				held.ops, held.bytes = held.ops-m[0], held.bytes-m[1]
				held.Unlock()
				b.give(m[0], m[1])
			}
		})
	}
	shards.Wait()
	if held.most > 100 || held.mostBytes > 10_000 || held.most < 80 {
		t.Errorf("%d operations and %d bytes were held at once", held.most, held.mostBytes)
	}
	if b.ops.Load() != 0 || b.bytes.Load() != 0 || b.refused.Load() != uint64(held.refused) {
		t.Errorf("left: %d operations, %d bytes; %d refused, counted %d", b.ops.Load(), b.bytes.Load(), held.refused, b.refused.Load())
	}
}

// However many shards hold all they can get, the next one finds room, of both.
func TestP8_StuckShardsLeaveRoomForOthers(t *testing.T) {
	for _, unit := range []struct{ ops, bytes int }{{1, 0}, {0, 1}} {
		for stuck := 1; stuck <= 9; stuck++ {
			b := nodeBound{Limits: Limits{ShardOps: 1 << 20, ShardBytes: 1 << 20, NodeOps: 1000, NodeBytes: 1000}}
			held := make([]int, stuck)
			for grown := true; grown; {
				grown = false
				for i := range held {
					if b.take(unit.ops, unit.bytes, max(held[i]*unit.ops, 1), held[i]*unit.bytes) {
						held[i]++
						grown = true
					}
				}
			}
			left := 1000 - int(b.ops.Load()+b.bytes.Load())
			if fair := 1000 / (stuck + 1); left < fair-stuck || held[0] < fair-stuck || held[0] > fair+stuck {
				t.Errorf("%d stuck shards hold %v and leave %d", stuck, held, left)
			}
			if !b.take(unit.ops*left, unit.bytes*left, 0, 0) {
				t.Errorf("what %d stuck shards leave is not there for another one", stuck)
			}
		}
	}
}
