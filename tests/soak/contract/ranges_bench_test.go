package contract

import (
	"cmp"
	"errors"
	"flag"
	"fmt"
	"io/fs"
	"iter"
	"strconv"
	"testing"
	"time"

	"github.com/ringfort/ringfort/client"
	"github.com/ringfort/ringfort/client/examples/filetree/tree"
	"github.com/ringfort/ringfort/cluster/local"
	"github.com/ringfort/ringfort/tests/harness"
)

const (
	listedKeys         = 10
	creators, removers = 32, 2
	removeEvery        = 20 * time.Millisecond // so that cheap refusals do not take the CPU from creates
	busyKeys           = 1000
	busyWriters        = 64
)

var rangeShards = flag.Int("contract.range-shards", 6, "the shards of TestRangeRates")

// rangeBench is one comparison. The measured callers share a client, and their rivals another.
type rangeBench struct {
	*testing.T
	client, rival *client.Client
	tag           string
}

// TestRangeRates measures range reads on three real nodes. It asserts only that no call fails.
func TestRangeRates(t *testing.T) {
	if *benchRounds == 0 {
		t.Skip("run make bench-ranges")
	}
	c := harness.New(t, t.TempDir(), local.Config{Nodes: 3, Shards: *rangeShards, FirstPort: firstPort})
	measured, rival := c.Client(), c.Client()
	spread := func(name string, part func(rangeBench)) {
		t.Run(name+"-spread", func(t *testing.T) { part(rangeBench{t, measured, rival, ""}) })
	}
	both := func(name string, part func(rangeBench)) {
		spread(name, part)
		t.Run(name+"-tag", func(t *testing.T) { part(rangeBench{t, measured, rival, "{tag}"}) })
	}
	both("list-1", func(b rangeBench) { b.listings(1) })
	both("list-32", func(b rangeBench) { b.listings(32) })
	both("create", rangeBench.creates)
	both("busy-puts", func(b rangeBench) { b.busyRange(b.put) })
	spread("busy-txns", func(b rangeBench) { b.busyRange(b.putPair) })
	both("break", rangeBench.earlyExits)
	for _, keys := range []int{100, 10_000} {
		spread(fmt.Sprint("full-", keys), func(b rangeBench) { b.fullScans(keys) })
	}
	spread("slow-puts", func(b rangeBench) { b.slowReaders(b.put) })
	spread("slow-txns", func(b rangeBench) { b.slowReaders(b.putPair) })
	readers := make([]*client.Client, 10)
	for i := range readers {
		readers[i] = c.Client()
	}
	both("snapshot-puts", func(b rangeBench) { b.snapshots(readers, b.put) })
	spread("snapshot-txns", func(b rangeBench) { b.snapshots(readers, b.putPair) })
	both("quota", rangeBench.quota)
}

func (b rangeBench) listings(count int) {
	listing := func(name string, opts ...client.ScanOption) variant {
		return variant{name, func(prefix string) (_, _ callers) {
			b.fill(prefix, listedKeys)
			list := func(int) error { return drain(b.client.List(b.Context(), prefix, "/", opts...), listedKeys) }
			return callers{count: count, call: list}, callers{}
		}}
	}
	compare(b.T, b.tag, *benchDuration, listing("piecewise", client.Piecewise()), listing("default"))
}

// creates fills a directory that rivals try to remove. It has a file from the start, so they never may.
func (b rangeBench) creates() {
	racing := func(name string, create func(prefix, file string) error, remove func(prefix string) error) variant {
		return variant{name, func(prefix string) (_, _ callers) {
			harness.Check(b, tree.New(b.client, prefix).Mkdir(b.Context(), "dir/", tree.NoQuota))
			harness.Check(b, create(prefix, "dir/first"))
			refused := func(int) error {
				if err := remove(prefix); !errors.Is(err, tree.ErrNotEmpty) {
					return cmp.Or(err, errors.New("a directory with files was removed"))
				}
				return nil
			}
			return callers{count: creators, call: func(n int) error { return create(prefix, fmt.Sprint("dir/", n)) }},
				callers{count: removers, every: removeEvery, call: refused}
		}}
	}
	create := func(prefix, file string) error { return tree.New(b.client, prefix).Create(b.Context(), file, nil) }
	remove := func(prefix string) error { return tree.New(b.rival, prefix).Remove(b.Context(), "dir/") }
	compare(b.T, b.tag, *benchDuration,
		racing("guard key, Get and Put", b.createGuarded(rewriteCount), b.removeGuarded("dir/")),
		racing("guard key, Add", b.createGuarded(addToCount), b.removeGuarded("dir/.count")),
		racing("tx.Scan (the example)", create, remove),
		racing("Empty", create, b.removeIfEmpty))
}

// createGuarded creates files like the example, and counts them in a guard key. Both ways to count
// need no more reads than the example.
func (b rangeBench) createGuarded(count func(*client.Tx, client.Item) error) func(prefix, file string) error {
	return func(prefix, file string) error {
		return b.client.Update(b.Context(), func(tx *client.Tx) error {
			switch found, err := tx.GetMany(prefix+"dir/", prefix+file); {
			case err != nil:
				return err
			case found[0].Err != nil:
				return fs.ErrNotExist
			case found[1].Err == nil:
				return fs.ErrExist
			default:
				tx.Put(prefix+file, nil)
				return count(tx, found[0].Item)
			}
		})
	}
}

// rewriteCount uses the directory's own key as the guard.
func rewriteCount(tx *client.Tx, dir client.Item) error {
	n, err := strconv.Atoi(string(dir.Value))
	tx.Put(dir.Key, fmt.Append(nil, n+1))
	return err
}

// addToCount uses a key that creates do not read, so they wait for its lock but never run again.
func addToCount(tx *client.Tx, dir client.Item) error {
	tx.Add(dir.Key+".count", 1)
	return nil
}

// removeGuarded reads only the guard key, so its refusal takes one read and no lock.
func (b rangeBench) removeGuarded(guard string) func(prefix string) error {
	return func(prefix string) error {
		return b.rival.Update(b.Context(), func(tx *client.Tx) error {
			if count, err := tx.Get(prefix + guard); err != nil || string(count.Value) != "0" {
				return cmp.Or(err, tree.ErrNotEmpty)
			}
			tx.Delete(prefix + guard)
			tx.Delete(prefix + "dir/")
			return nil
		})
	}
}

func (b rangeBench) removeIfEmpty(prefix string) error {
	dir := prefix + "dir/"
	r, err := b.rival.Txn().If(client.Empty(client.Prefix(dir).After(dir))).Then(client.OpDelete(dir)).Commit(b.Context(), client.CrossSlot())
	if err == nil && !r.Succeeded {
		return tree.ErrNotEmpty
	}
	return err
}

// busyRange measures what writers keep of their rate while rivals read their whole range.
func (b rangeBench) busyRange(write func(prefix string, n int) error) {
	beside := func(name string, readers int, every time.Duration, read func(prefix string) error) variant {
		return variant{name, func(prefix string) (_, _ callers) {
			b.fill(prefix, busyKeys)
			return callers{count: busyWriters, call: func(n int) error { return write(prefix, n) }},
				callers{count: readers, every: every, call: func(int) error { return read(prefix) }}
		}}
	}
	scan := func(prefix string) error {
		return drain(b.rival.Scan(b.Context(), client.Prefix(prefix)), busyKeys)
	}
	update := func(prefix string) error {
		return b.rival.Update(b.Context(), func(tx *client.Tx) error {
			tx.Put(b.tag+"summary", nil)
			return drain(tx.Scan(client.Prefix(prefix)), busyKeys)
		})
	}
	compare(b.T, b.tag, 2**benchDuration,
		beside("writers alone", 0, 0, nil),
		beside("one scan per second", 1, time.Second, scan),
		beside("fifty scans per second", 5, 100*time.Millisecond, scan),
		beside("four scanners, back to back", 4, 0, scan),
		beside("one Update per second", 1, time.Second, update))
}

// slowReaders measures what writers keep of their rate beside views that compute between two scans.
func (b rangeBench) slowReaders(write func(prefix string, n int) error) {
	beside := func(name string, readers int, compute time.Duration) variant {
		return variant{name, func(prefix string) (_, _ callers) {
			b.fill(prefix, busyKeys)
			view := func(tx *client.Tx) error {
				first := drain(tx.Scan(client.Prefix(prefix)), busyKeys)
				harness.Pause(b.Context(), compute)
				return cmp.Or(first, drain(tx.Scan(client.Prefix(prefix), client.Limit(listedKeys)), listedKeys))
			}
			return callers{count: busyWriters, call: func(n int) error { return write(prefix, n) }},
				callers{count: readers, call: func(n int) error {
					harness.Pause(b.Context(), time.Duration(n%readers)*compute/time.Duration(readers)) // or they would share their holds
					return b.rival.View(b.Context(), view)
				}}
		}}
	}
	compare(b.T, b.tag, 6**benchDuration, beside("writers alone", 0, 0), beside("twenty slow views", 20, 2**benchDuration))
}

// scanning returns a variant whose one caller reads some of so many keys.
func (b rangeBench) scanning(name string, stored, read int, opts ...client.ScanOption) variant {
	return variant{name, func(prefix string) (_, _ callers) {
		for i := 0; i < stored; i += busyKeys {
			b.fill(fmt.Sprint(prefix, i, "/"), min(stored, busyKeys))
		}
		return callers{count: 1, call: func(int) error {
			seen := 0
			for _, err := range b.client.Scan(b.Context(), client.Prefix(prefix), opts...) {
				if seen++; err != nil || seen == read && read < stored {
					return err
				}
			}
			return nil
		}}, callers{}
	}}
}

func (b rangeBench) earlyExits() {
	compare(b.T, b.tag, *benchDuration, b.scanning("Limit(5)", 10_000, 5, client.Limit(5)), b.scanning("break after five", 10_000, 5))
}

// fullScans compares with a limit that is never reached, which makes the first page a full one.
func (b rangeBench) fullScans(keys int) {
	compare(b.T, b.tag, *benchDuration, b.scanning("full pages", keys, keys, client.Limit(keys+1)), b.scanning("no limit", keys, keys))
}

func (b rangeBench) put(prefix string, n int) error {
	_, err := b.client.Put(b.Context(), numberedKey(prefix, n), benchValue)
	return err
}

// putPair writes two keys, which are in different shards three times out of four.
func (b rangeBench) putPair(prefix string, n int) error {
	_, err := b.client.Txn().
		Then(client.OpPut(numberedKey(prefix, 2*n), benchValue), client.OpPut(numberedKey(prefix, 2*n+1), benchValue)).
		Commit(b.Context(), client.CrossSlot())
	return err
}

// quota creates files under a quota that is never reached, so every create conflicts with all others.
func (b rangeBench) quota() {
	crowd := func(count int) variant {
		return variant{fmt.Sprint(count, " at once"), func(prefix string) (_, _ callers) {
			files := tree.New(b.client, prefix)
			harness.Check(b, files.Mkdir(b.Context(), "dir/", 1_000_000))
			create := func(n int) error { return files.Create(b.Context(), fmt.Sprint("dir/", n), nil) }
			return callers{count: count, call: create}, callers{}
		}}
	}
	compare(b.T, b.tag, *benchDuration, crowd(1), crowd(16), crowd(160))
}

var benchValue = make([]byte, 64)

func numberedKey(prefix string, n int) string { return prefix + strconv.Itoa(n%busyKeys) }

func (b rangeBench) fill(prefix string, keys int) {
	puts := make([]client.Op, keys)
	for n := range puts {
		puts[n] = client.OpPut(numberedKey(prefix, n), benchValue)
	}
	_, err := b.client.Txn().Then(puts...).Commit(b.Context(), client.CrossSlot())
	harness.Check(b, err)
}

func drain[T any](items iter.Seq2[T, error], want int) error {
	got := 0
	for _, err := range items {
		if err != nil {
			return err
		}
		got++
	}
	if got != want {
		return fmt.Errorf("read %d keys, want %d", got, want)
	}
	return nil
}
