package history

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/ringfort/ringfort/internal/kverr"
	"github.com/ringfort/ringfort/raftstore/history/changes"
	"github.com/ringfort/ringfort/raftstore/state"
	"github.com/ringfort/ringfort/shardmap"
)

var testPrefixes = []string{"", "a", "a/", "a/b/", "ab", "b/1", "\xff\xff"}

// evolve writes to shards that split and merge at random, and returns the version of their last merge.
func evolve(f *fixture, rng *rand.Rand) uint64 {
	shards := []Span{{Slots: ring}}
	for step := 0; step < 60 || len(shards) > 1; step++ {
		i := rng.IntN(len(shards))
		s := shards[i]
		switch action := rng.IntN(10); {
		case action < 2 && step < 60 && s.Slots.Len() > 2000:
			at := s.Slots.From + shardmap.Slot(500+rng.IntN(s.Slots.Len()-1000))
			shards = slices.Insert(shards, i, s)
			shards[i].Slots.To, shards[i+1].Slots.From = at, at
		case action < 4 && i > 0:
			merged := Span{Slots: shardmap.Arc{From: shards[i-1].Slots.From, To: s.Slots.To}, UpTo: max(shards[i-1].UpTo, s.UpTo)}
			for _, part := range shards[i-1 : i+1] {
				f.Append(Span{part.Slots, part.UpTo, merged.UpTo}, nil)
			}
			shards = slices.Replace(shards, i-1, i+1, merged)
		case action == 4:
			f.restart(f.dir.fs)
		default:
			shards[i] = Span{s.Slots, s.UpTo, s.UpTo + 1 + rng.Uint64N(150)}
			made := puts(shards[i], testPrefixes[rng.IntN(len(testPrefixes))], 1<<rng.IntN(13))
			first := rng.IntN(len(made))
			for j := first; j < len(made); j++ { // one transaction, and versions without changes
				made[j].Version, made[j].Txn = made[first].Version, &state.TxnMark{Slots: 2}
			}
			f.add(shards[i], made)
		}
	}
	return shards[0].UpTo
}

func randomQuery(rng *rand.Rand, last uint64) Query {
	from := shardmap.Slot(rng.IntN(shardmap.Slots))
	q := Query{Span: Span{shardmap.Arc{From: from, To: from + 1 + shardmap.Slot(rng.IntN(int(ring.To-from)))}, rng.Uint64N(last), last}}
	bound := func() string {
		return testPrefixes[rng.IntN(len(testPrefixes))] + fmt.Sprint(100 + rng.IntN(900))[:rng.IntN(4)]
	}
	for range rng.IntN(4) {
		q.Ranges = append(q.Ranges, Range{bound(), bound()})
	}
	return q
}

func TestHF1_ReadsAndCopiesAreExactAcrossSplitsAndMerges(t *testing.T) {
	for seed := range uint64(8) {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			rng := rand.New(rand.NewPCG(seed, 0))
			f, peer := newFixture(t, vfs.NewMem()), newFixture(t, vfs.NewMem())
			f.compressible = seed%2 == 1
			last := evolve(f, rng)
			f.wantHistory(Span{ring, 0, last})
			f.must(peer.fetchFrom(f, right, last))
			f.must(peer.fetchFrom(f, ring, last))
			peer.wantHistory(Span{ring, 0, last})
			for range 15 {
				q := randomQuery(rng, last)
				f.must(f.readAll(q))
				f.must(peer.readAll(q))
				q.Around = shardmap.Arc{From: q.Slots.From / 2, To: ring.To}
				f.must(f.readAll(q))
			}
		})
	}
}

func TestHF1_AGapConcernsOnlyItsOwnSlots(t *testing.T) {
	f := newFixture(t, vfs.NewMem())
	for _, span := range []Span{{left, 0, 30}, {right, 0, 10}, {right, 11, 30}, {ring, 30, 40}} {
		f.fill(span, "k")
	}
	f.wantHistory(Span{left, 0, 40})
	f.wantHistory(Span{ring, 11, 40})
	if err := f.readAll(Query{Span: Span{ring, 0, 40}}); kverr.KindOf(err) != kverr.Compacted {
		t.Errorf("reading across the gap: %v", err)
	}
	if gaps := f.Gaps(ring, 40); !slices.Equal(gaps, []Span{{right, 10, 11}}) {
		t.Errorf("gaps: %v", gaps)
	}
	if seams := f.Seams(ring); !slices.Equal(seams, []state.Seam{{Slot: right.From, Version: 30}}) {
		t.Errorf("seams: %v", seams)
	}
}

func TestAQuietPrefixReadsOnlyItsOwnBlocks(t *testing.T) {
	f := newFixture(t, vfs.NewMem())
	f.fill(Span{ring, 0, 2000}, "app/busy/")
	f.fill(Span{ring, 2000, 2001}, "app/quiet/")
	f.fill(Span{ring, 2001, 4000}, "app/rushed/")
	for _, files := range []string{"open", "complete"} {
		f.Sync()
		f.must(f.readAll(Query{Span: Span{ring, 0, 4000}, Ranges: []Range{{"app/quiet/", "app/quiet0"}}}))
		if read := f.Stats().Read; read > blockBytes+frameBytes {
			t.Errorf("read %d bytes of %s files for one change", read, files)
		}
		f.restart(f.dir.fs)
	}
}

// appendPuts appends entries of 16 puts, and returns the last version.
func appendPuts(f *fixture, count, valueBytes int) (last uint64) {
	const perEntry, distinct = 16, 1024
	samples := puts(Span{ring, 0, distinct}, "user/", valueBytes)
	for ; last < uint64(count); last += perEntry {
		e := changes.NewEntry(samples[last%distinct:][:perEntry], nil)
		for i := range e.Changes {
			e.Changes[i].Version = last + uint64(i) + 1
		}
		f.Append(Span{ring, last, last + perEntry}, []changes.Entry{e})
	}
	f.Sync()
	return last
}

func BenchmarkAppend(b *testing.B) {
	for _, size := range []int{256, 64 << 10} {
		b.Run(fmt.Sprint(size), func(b *testing.B) {
			f := newFixtureIn(b, vfs.Default, b.TempDir())
			b.SetBytes(int64(size))
			last := appendPuts(f, b.N, size)
			b.ReportMetric(float64(f.Stats().Written)/float64(last), "disk-B/op")
		})
	}
}

func BenchmarkRead(b *testing.B) {
	f := newFixtureIn(b, vfs.Default, b.TempDir())
	last := appendPuts(f, 200_000, 256)
	b.SetBytes(f.Stats().Bytes)
	for b.Loop() {
		for after := uint64(0); after < last; {
			page, err := f.Read(b.Context(), Query{Span: Span{ring, after, last}})
			f.must(err)
			after = page.UpTo
		}
	}
}
