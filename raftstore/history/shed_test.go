package history

import (
	"testing"
	"testing/synctest"

	"github.com/cockroachdb/pebble/v2/vfs"
)

func TestHF7_SheddingDeletesTheOldestChanges(t *testing.T) {
	const last, wanted = 2000, 500 << 10
	peer := newFixture(t, vfs.NewMem())
	peer.limit.Store(4 << 20)
	peer.fill(Span{ring, 0, last}, "k")
	peer.Sync()
	for _, open := range []bool{true, false} {
		f := newFixture(t, vfs.NewMem())
		f.must(f.fetchFrom(peer, ring, last)) // the oldest changes are then in the newest files
		before := f.bytesOnDisk()
		var freed int64
		if open {
			freed = f.Shed(wanted)
			f.must(f.Trim(t.Context()))
			if gaps := f.Gaps(ring, last); len(gaps) > 0 {
				t.Errorf("%v would be fetched again", gaps)
			}
		} else {
			f.Close()
			freed = Unopened{f.dir.fs, f.dir.path}.Shed(wanted)
			f.open(f.dir.fs, f.dir.path)
		}
		floor := f.Floor(ring, last)
		if freed < wanted || freed != before-f.bytesOnDisk() || floor > last/2 {
			t.Errorf("open: %t; %d of %d bytes were freed, %d remain, and the floor is %d", open, freed, before, f.bytesOnDisk(), floor)
		}
		f.wantHistory(Span{ring, floor, last})
	}
}

func TestHF7_SheddingCountsAnEvictionInProgress(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const wanted = 500 << 10
		f := newFixture(t, vfs.NewMem())
		f.limit.Store(4 << 20)
		f.fill(Span{ring, 0, 2000}, "k")
		f.Sync()
		freed := make(chan int64)
		var kept int64
		f.must(f.do(t.Context(), func(r *recorder) error {
			go func() { freed <- f.Shed(wanted) }()
			synctest.Wait()
			r.shrink(r.Bytes()-wanted, r.limits().Bytes)
			kept = r.Bytes()
			return nil
		}))
		if got := <-freed; got < wanted || f.Bytes() != kept {
			t.Errorf("%d bytes were freed and %d remain, although the eviction to %d was enough", got, f.Bytes(), kept)
		}
	})
}
