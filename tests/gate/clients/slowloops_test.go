package clients

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/ringfort/ringfort/client"
	"github.com/ringfort/ringfort/node/nodetest"
)

// slowLoop is a consistent scan whose range changes once it has begun, so it fails if it loses a stream.
type slowLoop struct {
	name       string
	keys, size int
	limit      int
	// sources puts each half of the range on its own node.
	sources bool
	// wait returns how long the loop works on an item.
	wait func(item int) time.Duration
}

func steadily(d time.Duration) func(int) time.Duration {
	return func(int) time.Duration { return d }
}

func pauseAt(at int, d time.Duration) func(int) time.Duration {
	return func(item int) time.Duration {
		if item == at {
			return d
		}
		return 0
	}
}

func loopKey(i int) string { return fmt.Sprintf("d/%06d", i) }

func TestRG5_ASlowLoopKeepsItsSnapshot(t *testing.T) {
	const large = 80 << 10 // four of these fill a page
	for _, loop := range []slowLoop{
		{name: "steady for longer than a snapshot lasts", keys: 36_000, size: 1, wait: steadily(10 * time.Millisecond)},
		{name: "one long pause", keys: 20_000, size: 1, wait: pauseAt(10, 70*time.Second)},
		{name: "a pause of many minutes", keys: 8000, size: 1, wait: pauseAt(10, 11*time.Minute)},
		{name: "a limit", keys: 20_000, size: 1, limit: 19_000, wait: pauseAt(10, 70*time.Second)},
		{name: "a source that the loop reaches late", keys: 38_000, size: 1, sources: true, wait: steadily(3 * time.Millisecond)},
		{name: "a pause in a large range", keys: 120, size: large, wait: pauseAt(10, 70*time.Second)},
		{name: "slow pages of a large range after a slower one", keys: 120, size: large, wait: func(item int) time.Duration {
			switch {
			case item == 0:
				return 16 * time.Second
			case item < 32:
				return 3 * time.Second
			}
			return 0
		}},
	} {
		t.Run(loop.name, func(t *testing.T) { synctest.Test(t, loop.run) })
	}
}

func (loop slowLoop) run(t *testing.T) {
	options, key := nodetest.Options{Nodes: 1}, loopKey
	if loop.sources {
		options = nodetest.Options{Nodes: 2, ReplicationFactor: 1}
	}
	options.WrapDisk = nodetest.BenchmarkDisk
	c := nodetest.Start(t, options)
	if loop.sources {
		tags := []string{c.KeyOf(2), c.KeyOf(3)}
		key = func(i int) string {
			half := 2 * i / loop.keys
			return fmt.Sprintf("d/%d{%s}%06d", half, tags[half], i)
		}
	}
	app, value := openApplication(t, c), strings.Repeat("o", loop.size)
	app.fill(loop.keys, key, value)
	var report client.ScanReport // only to count sources, since it makes the scan a listing
	opts := []client.ScanOption{client.Consistent()}
	want := loop.keys
	if loop.sources {
		opts = append(opts, client.WithReport(&report))
	}
	if loop.limit > 0 {
		opts = append(opts, client.Limit(loop.limit))
		want = loop.limit
	}
	seen := 0
	for item, err := range app.Scan(t.Context(), busyDir, opts...) {
		if err != nil || item.Key != key(seen) || string(item.Value) != value {
			t.Fatalf("item %d has the key %q and %d bytes: %v", seen, item.Key, len(item.Value), err)
		}
		if seen == 0 {
			app.put(key(want-1), "changed")
		}
		time.Sleep(loop.wait(seen))
		seen++
	}
	if seen != want || loop.sources && report.Streams-report.Resumed != 2 {
		t.Errorf("the loop has had %d of %d items, from %d streams", seen, want, report.Streams)
	}
}

func TestRG5_ASlowPageKeepsTheSnapshotOfItsListing(t *testing.T) {
	const keys, pageSize = 6001, 6000
	synctest.Test(t, func(t *testing.T) {
		app := openApplication(t, nodetest.Start(t, nodetest.Options{Nodes: 1, WrapDisk: nodetest.BenchmarkDisk}))
		app.fill(keys, loopKey, "o")
		var report client.ScanReport
		for _, err := range app.Scan(t.Context(), busyDir, client.Consistent(), client.Limit(pageSize), client.WithReport(&report)) {
			if err != nil {
				t.Fatal(err)
			}
			time.Sleep(70 * time.Second / pageSize)
		}
		app.put(loopKey(pageSize), "changed")
		values, _, err := app.page(busyDir, client.At(report.Token()), client.StartAfter(loopKey(pageSize-1)))
		if err != nil || values != "o" {
			t.Errorf("the second page has %q: %v", values, err)
		}
	})
}

func TestRG5_ReadingAheadIsBoundedAndEndsWithTheScan(t *testing.T) {
	const size, most = 64 << 10, 2 << 20
	synctest.Test(t, func(t *testing.T) {
		c := nodetest.Start(t, nodetest.Options{Nodes: 1})
		app := openApplication(t, c)
		app.fill(200, loopKey, strings.Repeat("o", size))
		ctx, cancel := context.WithTimeout(t.Context(), 5*time.Second)
		defer cancel()
		before, seen := c.Network.Carried(0, nodetest.Outside), 0
		var last error
		for _, last = range app.Scan(ctx, busyDir) {
			if seen++; seen > 1 {
				continue
			}
			time.Sleep(10 * time.Second)
			if sent := c.Network.Carried(0, nodetest.Outside) - before; sent > most {
				t.Errorf("the node has sent %d bytes to a loop that waits", sent)
			}
		}
		if !errors.Is(last, client.ErrTimeout) || seen > 5 {
			t.Errorf("a scan past its deadline has yielded %d times, and ended with %v", seen, last)
		}
	})
}
