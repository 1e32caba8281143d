package history

import (
	"math/rand/v2"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/ringfort/ringfort/shardmap"
)

func TestFloorsAgreeWithFloor(t *testing.T) {
	rng := rand.New(rand.NewPCG(1, 1))
	f := newFixture(t, vfs.NewMem())
	for version := range uint64(200) {
		f.Append(Span{[]shardmap.Arc{ring, ring, left, right}[rng.IntN(4)], version, version + 1}, nil)
		edge := shardmap.Slot(1+rng.IntN(3)) * (shardmap.Slots / 4)
		wanted := []Span{{shardmap.Arc{To: edge}, 0, version + 1}, {shardmap.Arc{From: edge, To: ring.To}, 0, version}}
		for i, got := range f.Floors(wanted) {
			if want := f.Floor(wanted[i].Slots, wanted[i].UpTo); got != want {
				t.Fatalf("the floor of %s is %d, want %d", wanted[i], got, want)
			}
		}
	}
}

// BenchmarkFloors measures a status of 16 replicas with 100 GiB of history.
func BenchmarkFloors(b *testing.B) {
	const replicas, filesEach, width = 16, 400, shardmap.Slots / 16
	s := &Store{queue: newQueue()}
	var wanted []Span
	for i := range shardmap.Slot(replicas) {
		slots := shardmap.Arc{From: i * width, To: (i + 1) * width}
		wanted = append(wanted, Span{slots, 0, filesEach})
		for n := range uint64(filesEach) {
			s.files.put(&file{index: index{Span: Span{slots, n, n + 1}}, number: n*replicas + uint64(i)})
		}
	}
	for b.Loop() {
		s.Floors(wanted)
	}
}
