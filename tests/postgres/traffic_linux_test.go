package postgres

import (
	"context"
	"math/rand/v2"
	"slices"
	"strconv"
	"sync"
	"sync/atomic"
	"time"

	"github.com/ringfort/ringfort/tests/harness"
)

const (
	callers      = 16
	rowsPerFault = 50
)

// traffic writes each row during one short period while it is being read. Nothing writes the row afterward,
// because that would repair a stale entry.
type traffic struct {
	*site
	ids              []string
	readers, writers []*service
	hangUps          bool     // half of the callers disconnect
	killed           *service // the writer whose requests may fail

	next    atomic.Int64 // the index of the next row
	latency atomic.Int64 // of a recent write, so that callers hang up at any step on any machine
	hungUp  atomic.Int64
}

// createProducts returns n IDs. Every tenth has no row until it is written, so its absence is cached.
func (s *site) createProducts(n int) (ids []string) {
	s.db.run(`INSERT INTO products SELECT id::text, 1 FROM generate_series(1, $1::int) id WHERE id % 10 <> 0`, n)
	for i := range n {
		ids = append(ids, strconv.Itoa(i+1))
	}
	return ids
}

func pick[T any](from []T) T { return from[rand.N(len(from))] }

// run returns when all rows have been written. It calls fault in the test's goroutine at regular steps.
func (tr *traffic) run(fault func()) {
	ctx, cancel := context.WithCancel(tr.t.Context())
	var background, writing sync.WaitGroup
	defer background.Wait()
	defer cancel()
	tr.latency.Store(int64(20 * time.Millisecond))
	steps := make(chan struct{}, 1)
	for range callers {
		writing.Go(func() { tr.writeRows(ctx, steps) })
	}
	background.Go(func() {
		writing.Wait()
		close(steps)
	})
	background.Go(func() { tr.readEarlierRows(ctx) })
	for range steps {
		fault()
	}
}

func (tr *traffic) writeRows(ctx context.Context, steps chan<- struct{}) {
	for ctx.Err() == nil && !tr.t.Failed() {
		i := int(tr.next.Add(1)) - 1
		if i >= len(tr.ids) {
			return
		}
		if i%rowsPerFault == rowsPerFault-1 {
			select {
			case steps <- struct{}{}:
			default:
			}
		}
		tr.writeRow(ctx, tr.ids[i])
	}
}

// writeRow makes up to three overlapping writes, with reads before, among and after them.
func (tr *traffic) writeRow(ctx context.Context, id string) {
	tr.read(ctx, id)
	var requests sync.WaitGroup
	for range pick([]int{1, 1, 1, 2, 3}) {
		requests.Go(func() {
			harness.Pause(ctx, tr.moment()/2)
			tr.write(ctx, id)
			tr.read(ctx, id)
		})
	}
	for range 2 {
		requests.Go(func() {
			harness.Pause(ctx, tr.moment())
			tr.read(ctx, id)
		})
	}
	requests.Wait()
}

// moment returns a random time within a write.
func (tr *traffic) moment() time.Duration { return rand.N(time.Duration(tr.latency.Load())) }

func (tr *traffic) write(ctx context.Context, id string) {
	writer := pick(tr.writers)
	way := pick(writer.ways)
	parameters := "way=" + way + pick([]string{"", "&transaction"})
	if way != "invalidate" { // It would be unfair to put more between a commit and its invalidation.
		parameters += pick([]string{"", "&then=work"})
	}
	hangsUp := tr.hangUps && rand.N(2) == 0
	if hangsUp {
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeout(ctx, tr.moment())
		defer cancel()
	}
	began := time.Now()
	err := writer.write(ctx, id, parameters)
	switch {
	case err == nil && !hangsUp:
		// One slow write, such as that of a paused writer, must not slow down all callers.
		tr.latency.Store(min(int64(time.Since(began)), tr.latency.Load()*5/4))
	case err != nil && ctx.Err() != nil:
		tr.hungUp.Add(1)
	case err != nil && writer != tr.killed:
		tr.t.Errorf("a write has failed: %v", err)
	}
}

func (tr *traffic) read(ctx context.Context, ids ...string) {
	_, err := pick(tr.readers).read(ctx, ids...)
	if err != nil && ctx.Err() == nil {
		tr.t.Errorf("a read has failed: %v", err)
	}
}

// readEarlierRows reads batches with rows that are being written, and with rows that may be in doubt.
func (tr *traffic) readEarlierRows(ctx context.Context) {
	for harness.Pause(ctx, 50*time.Millisecond) {
		begun := tr.ids[:min(int(tr.next.Load())+1, len(tr.ids))]
		latest := begun[max(0, len(begun)-callers):]
		batch := []string{pick(latest), pick(latest), pick(begun), pick(begun), pick(begun)}
		slices.Sort(batch)
		tr.read(ctx, slices.Compact(batch)...)
	}
}
