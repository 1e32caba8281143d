package changes

import (
	"math/rand/v2"
	"testing"

	"github.com/ringfort/ringfort/internal/kverr"
	"github.com/ringfort/ringfort/raftstore/state"
)

// A reader loses changes exactly when it falls further behind than share and reserve together, and
// the reserve is returned however the reader ends.
func TestP9_RetainedChangesAreBoundedByTheReserve(t *testing.T) {
	const share, spare = 4, 16 // entries of one byte each
	for seed := range uint64(400) {
		rng, reserve := rand.New(rand.NewPCG(seed, 0)), newShare(spare)
		b, last := New(newShare(share), 0), uint64(0)
		rd, err := b.Reader(0, false)
		if err != nil {
			t.Fatal(err)
		}
		release := rd.Retain(reserve)
		for step := 0; step < 10 && err == nil; step++ {
			for range rng.IntN(12) {
				last++
				b.Append([]Entry{{[]state.Change{{Version: last}}, 1}}, last)
			}
			behind := last - rd.UpTo()
			if _, err = rd.Take(1 + rng.Int64N(8)); (err != nil) != (behind > share+spare) {
				t.Fatalf("seed %d: %d entries behind: %v", seed, behind, err)
			}
			if held, _, _ := b.Size(); max(0, held-share) != spare-reserve.Load() || held > max(share, int64(last-rd.UpTo())) {
				t.Fatalf("seed %d: %d entries are held, and %d of the reserve are free", seed, held, reserve.Load())
			}
		}
		switch seed % 4 {
		case 0:
			b.End(kverr.Unavailable)
		case 1:
			b.Reset(last)
		case 2:
			b, _ = b.Divide(func([]byte) bool { return false }, kverr.WrongShard)
			fallthrough
		default:
			release()
		}
		if held, _, _ := b.Size(); held > share || reserve.Load() != spare {
			t.Fatalf("seed %d: at the end %d entries are held, and %d of the reserve are free", seed, held, reserve.Load())
		}
	}
}
