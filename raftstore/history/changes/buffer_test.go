package changes

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"sync"
	"sync/atomic"
	"testing"

	"pgregory.net/rapid"

	"github.com/ringfort/ringfort/internal/kverr"
	"github.com/ringfort/ringfort/raftstore/state"
)

// model is all that was ever appended, and how far back a buffer must remember.
type model struct {
	versions []uint64 // of all changes, in order; equal ones are one group
	last     uint64
}

// groupsAfter is what a reader that began after a version must have been given.
func (m *model) groupsAfter(after, upTo uint64) (out []uint64) {
	for _, v := range m.versions {
		if v > after && v <= upTo {
			out = append(out, v)
		}
	}
	return out
}

func versionsOf(parts [][]state.Change) (out []uint64) {
	for _, p := range parts {
		for _, c := range p {
			out = append(out, c.Version)
		}
	}
	return out
}

func newShare(bytes int64) *atomic.Int64 {
	share := new(atomic.Int64)
	share.Store(bytes)
	return share
}

// P6: whatever is appended, forgotten and read in whatever order, a reader gets
// every change after its version once and in order, groups whole, or Compacted; and
// Compacted exactly if something that it was to get is gone.
func TestP6_BufferSkipsAndRepeatsNothing(t *testing.T) {
	type client struct {
		*Reader
		began uint64
		got   []uint64
	}
	rapid.Check(t, func(t *rapid.T) {
		share := newShare(rapid.Int64Range(0, 3000).Draw(t, "share"))
		floor := rapid.Uint64Range(0, 3).Draw(t, "floor")
		b := New(share, floor)
		m := model{last: floor}
		var clients []*client
		begin := func(after uint64, now bool) {
			_, remembered, last := b.Size()
			rd, err := b.Reader(after, now)
			if now {
				after = last
			}
			if (err == nil) != (after >= remembered) || err != nil && kverr.KindOf(err) != kverr.Compacted {
				t.Fatalf("a reader after %d of a buffer after %d: %v", after, remembered, err)
			}
			if err == nil {
				clients = append(clients, &client{Reader: rd, began: after})
			}
		}
		for range rapid.IntRange(1, 60).Draw(t, "steps") {
			switch rapid.IntRange(0, 9).Draw(t, "step") {
			case 0, 1, 2, 3: // a batch of entries
				var entries []Entry
				for range rapid.IntRange(0, 3).Draw(t, "entries") {
					var changes []state.Change
					for range rapid.IntRange(1, 3).Draw(t, "groups") {
						m.last += rapid.Uint64Range(1, 3).Draw(t, "gap")
						for range rapid.IntRange(1, 3).Draw(t, "keys") {
							changes = append(changes, state.Change{Version: m.last, Value: make([]byte, rapid.IntRange(0, 200).Draw(t, "bytes"))})
							m.versions = append(m.versions, m.last)
						}
					}
					entries = append(entries, NewEntry(changes, nil))
				}
				m.last += rapid.Uint64Range(0, 2).Draw(t, "versions without changes")
				b.Append(entries, m.last)
			case 4:
				share.Store(rapid.Int64Range(0, 3000).Draw(t, "share"))
				b.Trim()
				n := rapid.IntRange(1, 20).Draw(t, "keep")
				if b.Keep(n); len(b.mu.entries) > n {
					t.Fatalf("%d entries are held, and %d were to be", len(b.mu.entries), n)
				}
			case 5:
				begin(rapid.Uint64Range(0, m.last+2).Draw(t, "after"), false)
			case 6:
				begin(0, true)
			case 7:
				if rapid.IntRange(0, 5).Draw(t, "reset") == 0 { // a snapshot that jumps ahead
					m.last += 10
					m.versions = append(m.versions, m.last) // what it jumped over was something
					b.Reset(m.last)
				}
			default:
				if len(clients) == 0 {
					continue
				}
				i := rapid.IntRange(0, len(clients)-1).Draw(t, "reader")
				c := clients[i]
				_, remembered, last := b.Size()
				before := c.upTo
				parts, err := c.Take(rapid.Int64Range(1, 2000).Draw(t, "most"))
				if (err == nil) != (before >= remembered) || err != nil && kverr.KindOf(err) != kverr.Compacted {
					t.Fatalf("at %d, of a buffer after %d: %v", before, remembered, err)
				}
				if err != nil {
					clients = slices.Delete(clients, i, i+1)
					continue
				}
				if len(parts) == 0 && c.upTo < last {
					t.Fatalf("nothing was given out, up to %d, and the buffer is at %d", c.upTo, last)
				}
				c.got = append(c.got, versionsOf(parts)...)
				if want := m.groupsAfter(c.began, c.upTo); !slices.Equal(c.got, want) {
					t.Fatalf("after %d up to %d: got %v, want %v", c.began, c.upTo, c.got, want)
				}
			}
			bytes, _, _ := b.Size()
			largest := int64(0)
			for _, p := range b.mu.entries {
				largest = max(largest, p.bytes)
			}
			if bytes > share.Load()+largest {
				t.Fatalf("%d bytes are held, the share is %d and the largest entry %d", bytes, share.Load(), largest)
			}
		}
	})
}

// The same with everybody at once, for the race detector; and readers are woken.
func TestP6_BufferUnderConcurrency(t *testing.T) {
	if complete, compacted := underConcurrency(t, 1<<30); complete != 8 {
		t.Errorf("%d readers of a buffer with room for all had all, %d did not", complete, compacted)
	}
	if complete, compacted := underConcurrency(t, 1<<16); complete+compacted != 8 {
		t.Errorf("%d readers of a small buffer had all, %d were too slow, of 8", complete, compacted)
	}
}

func underConcurrency(t *testing.T, share int64) (complete, compacted int64) {
	const total = 5000
	b := New(newShare(share), 0)
	rng := rand.New(rand.NewPCG(1, 2))
	sizes := make([]int, total)
	for i := range sizes {
		sizes[i] = rng.IntN(64)
	}
	var readers sync.WaitGroup
	var late, done atomic.Int64
	for id := range 8 {
		slow := id%2 == 1
		rd, err := b.Reader(0, false)
		if err != nil {
			t.Fatal(err)
		}
		readers.Go(func() {
			next := uint64(1)
			for next <= total {
				ready := rd.Ready()
				parts, err := rd.Take(1 << 12)
				if kverr.KindOf(err) == kverr.Compacted {
					late.Add(1)
					return
				} else if err != nil {
					t.Error(err)
					return
				}
				for _, v := range versionsOf(parts) {
					if v != next {
						t.Errorf("version %d came where %d was due", v, next)
						return
					}
					next++
				}
				if slow && len(parts) > 0 {
					for range 50 {
						_ = fmt.Sprint(next)
					}
				}
				if len(parts) == 0 {
					<-ready
				}
			}
			done.Add(1)
		})
	}
	for v := uint64(1); v <= total; v++ {
		c := state.Change{Version: v, Key: []byte("k"), Value: make([]byte, sizes[v-1])}
		b.Append([]Entry{NewEntry([]state.Change{c}, nil)}, v)
	}
	readers.Wait()
	return done.Load(), late.Load()
}

func TestBufferEnds(t *testing.T) {
	b := New(newShare(1000), 5)
	rd, err := b.Reader(5, false)
	if err != nil {
		t.Fatal(err)
	}
	ready := rd.Ready()
	b.End(kverr.New(kverr.Unavailable, "it stops"))
	b.End(kverr.New(kverr.Internal, "the first reason counts"))
	<-ready
	<-rd.Ready()
	if _, err := rd.Take(1); kverr.KindOf(err) != kverr.Unavailable {
		t.Errorf("a reader of an ended buffer: %v", err)
	}
	if _, err := b.Reader(0, true); kverr.KindOf(err) != kverr.Unavailable {
		t.Errorf("a new reader of an ended buffer: %v", err)
	}
	b.Append([]Entry{NewEntry([]state.Change{{Version: 6}}, nil)}, 6)
	if bytes, _, _ := b.Size(); bytes != 0 {
		t.Errorf("an ended buffer holds %d bytes", bytes)
	}
	if kept, gave := b.Divide(func([]byte) bool { return true }, kverr.WrongShard); kept != b || gave != nil {
		t.Error("an ended buffer was divided")
	}
}

// P6: whoever read before a split has everything up to it, and goes on in the part of a key
// behind what was read, with nothing of that key left out or repeated.
func TestP6_ADividedBufferGoesOnInItsParts(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		b, last := New(newShare(rapid.Int64Range(0, 2000).Draw(t, "share")), 2), uint64(2)
		var all []state.Change
		write := func(to ...*Buffer) {
			var changes []state.Change
			for range rapid.IntRange(1, 4).Draw(t, "changes") {
				last += rapid.Uint64Range(0, 2).Draw(t, "gap") // equal ones are one version's
				if len(changes) == 0 {
					last++
				}
				changes = append(changes, state.Change{Version: last, Key: []byte{rapid.ByteRange('a', 'd').Draw(t, "key")}})
			}
			all = append(all, changes...)
			for i, b := range to {
				part := slices.DeleteFunc(slices.Clone(changes), func(c state.Change) bool {
					return len(to) > 1 && (c.Key[0] >= 'c') != (i == 1)
				})
				var entries []Entry
				if len(part) > 0 {
					entries = []Entry{NewEntry(part, make([]byte, 100))}
				}
				b.Append(entries, last)
			}
		}
		for range rapid.IntRange(0, 20).Draw(t, "before") {
			write(b)
		}
		_, floor, _ := b.Size()
		rd, err := b.Reader(rapid.Uint64Range(floor, last).Draw(t, "after"), false)
		if err != nil {
			t.Fatal(err)
		}
		began, ready := rd.UpTo(), rd.Ready()
		kept, gave := b.Divide(func(key []byte) bool { return key[0] >= 'c' }, kverr.WrongShard)
		<-ready
		<-rd.Ready()
		split := last
		for range rapid.IntRange(0, 10).Draw(t, "after the split") {
			write(kept, gave)
		}
		stop := rapid.IntRange(0, 20).Draw(t, "reads") // then its stream breaks
		var got []state.Change
		for err = nil; err == nil && stop > 0; stop-- {
			var parts [][]state.Change
			parts, err = rd.Take(1)
			got = slices.Concat(got, slices.Concat(parts...))
		}
		if err != nil && (kverr.KindOf(err) != kverr.WrongShard || rd.UpTo() != split) {
			t.Fatalf("it ended at %d, of a split at %d: %v", rd.UpTo(), split, err)
		}
		for i, part := range []*Buffer{kept, gave} {
			next, err := part.Reader(rd.UpTo(), false)
			if kverr.KindOf(err) == kverr.Compacted && last > split {
				continue // the share is small
			} else if err != nil {
				t.Fatalf("part %d remembers less than was read: %v", i, err)
			}
			rest, err := next.Take(1 << 20)
			if err != nil || next.UpTo() != last {
				t.Fatalf("part %d: up to %d of %d, %v", i, next.UpTo(), last, err)
			}
			mine := func(c state.Change) bool { return c.Version > began && (c.Key[0] >= 'c') == (i == 1) }
			want, have := filter(all, mine), filter(slices.Concat(got, slices.Concat(rest...)), mine)
			if !slices.EqualFunc(want, have, func(a, b state.Change) bool { return a.Version == b.Version && a.Key[0] == b.Key[0] }) {
				t.Fatalf("part %d: got %v, want %v", i, have, want)
			}
		}
	})
}

func filter(changes []state.Change, which func(state.Change) bool) (some []state.Change) {
	for _, c := range changes {
		if which(c) {
			some = append(some, c)
		}
	}
	return some
}

// P6: whoever read one of two shards before a merge has everything of it, and goes on in the
// merged one behind what was read. Versions of both may be equal.
func TestP6_AUnitedBufferGoesOnFromBoth(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		share := newShare(rapid.Int64Range(0, 3000).Draw(t, "share"))
		parts, lasts := []*Buffer{New(share, 2), New(share, 2)}, []uint64{2, 2}
		var all []state.Change
		write := func(b *Buffer, keys string, last uint64) uint64 {
			var changes []state.Change
			for range rapid.IntRange(1, 4).Draw(t, "changes") {
				last += rapid.Uint64Range(0, 2).Draw(t, "gap")
				if len(changes) == 0 {
					last++
				}
				changes = append(changes, state.Change{Version: last, Key: []byte{keys[rapid.IntRange(0, len(keys)-1).Draw(t, "key")]}})
			}
			all = append(all, changes...)
			b.Append([]Entry{NewEntry(changes, make([]byte, 100))}, last)
			return last
		}
		for range rapid.IntRange(0, 20).Draw(t, "before") {
			i := rapid.IntRange(0, 1).Draw(t, "part")
			lasts[i] = write(parts[i], []string{"ab", "cd"}[i], lasts[i])
		}
		var readers []*Reader
		var began []uint64
		for i, b := range parts {
			_, floor, _ := b.Size()
			rd, err := b.Reader(rapid.Uint64Range(floor, lasts[i]).Draw(t, "after"), false)
			if err != nil {
				t.Fatal(err)
			}
			readers, began = append(readers, rd), append(began, rd.UpTo())
		}
		merged := max(lasts[0], lasts[1])
		united := Unite(parts[0], parts[1], merged, kverr.WrongShard)
		last := merged
		for range rapid.IntRange(0, 10).Draw(t, "after the merge") {
			last = write(united, "abcd", last)
		}
		for i, rd := range readers {
			stop := rapid.IntRange(0, 20).Draw(t, "reads") // then its stream breaks
			var got []state.Change
			var err error
			for ; err == nil && stop > 0; stop-- {
				var parts [][]state.Change
				parts, err = rd.Take(1)
				got = slices.Concat(got, slices.Concat(parts...))
			}
			if err != nil && (kverr.KindOf(err) != kverr.WrongShard || rd.UpTo() != merged) {
				t.Fatalf("it ended at %d, of a merge at %d: %v", rd.UpTo(), merged, err)
			}
			next, err := united.Reader(rd.UpTo(), false)
			if kverr.KindOf(err) == kverr.Compacted && (last > merged || rd.UpTo() < merged) {
				continue // the share is small
			} else if err != nil {
				t.Fatalf("part %d: less is remembered than was read: %v", i, err)
			}
			rest, err := next.Take(1 << 20)
			if err != nil || next.UpTo() != last {
				t.Fatalf("part %d: up to %d of %d, %v", i, next.UpTo(), last, err)
			}
			mine := func(c state.Change) bool { return c.Version > began[i] && (c.Key[0] >= 'c') == (i == 1) }
			want, have := filter(all, mine), filter(slices.Concat(got, slices.Concat(rest...)), mine)
			if !slices.EqualFunc(want, have, func(a, b state.Change) bool { return a.Version == b.Version && a.Key[0] == b.Key[0] }) {
				t.Fatalf("part %d: got %v, want %v", i, have, want)
			}
		}
	})
}

func TestTheLatestLargeTransactionDoesNotUseUpTheShare(t *testing.T) {
	const share = 10_000
	b, version := New(newShare(share), 0), uint64(0)
	write := func(sizes ...int) (bytes int64, floor uint64) {
		for _, n := range sizes {
			version++
			b.Append([]Entry{NewEntry(slices.Repeat([]state.Change{{Version: version}}, n), nil)}, version)
		}
		bytes, floor, _ = b.Size()
		return bytes, floor
	}
	if _, floor := write(1, 10_000, 1); floor != 0 {
		t.Errorf("one large transaction has compacted the history up to %d", floor)
	}
	if _, floor := write(10_000, 1); floor != 2 {
		t.Errorf("the floor is %d, want that of the first large transaction", floor)
	}
	if bytes, _ := write(slices.Repeat([]int{1}, 200)...); bytes > share || bytes < share/2 {
		t.Errorf("%d bytes are held after many small writes, want about %d", bytes, share)
	}
}
