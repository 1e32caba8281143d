package readthrough_test

import (
	"context"
	"errors"
	"testing"
	"time"

	"github.com/ringfort/ringfort/client/readthrough"
)

// count reads keys, and returns how many of them have a value.
func (p process) count(ctx context.Context, value string, keys []string) (n int) {
	values, _ := p.GetMany(ctx, keys) // A key that fails is not counted.
	for _, got := range values {
		if got == value {
			n++
		}
	}
	return n
}

func (p process) wantCount(value string, want int, keys []string) {
	p.w.Helper()
	if got := p.count(p.w.Context(), value, keys); got != want {
		p.w.Errorf("%d of %d rows are %q, want %d", got, len(keys), value, want)
	}
}

// onColdAndWarmCache runs a test on 50 rows, which are either not cached or have expired.
func onColdAndWarmCache(t *testing.T, f form, test func(*table, process, []string)) {
	for name, warm := range map[string]bool{"cold": false, "warm": true} {
		t.Run(name, func(t *testing.T) {
			inWorld(t, func(w *world) {
				tb := w.newTable()
				w.cfg.StaleIfError, w.cfg.NotFoundTTL = time.Hour, time.Hour
				p, keys := tb.start(f), numbers(50)
				if warm {
					tb.set("old", nil)
					p.wantCount("old", 50, keys)
					time.Sleep(rowTTL + time.Second)
				}
				test(tb, p, keys)
			})
		})
	}
}

func TestRT8_RowsThatWereLoadedBeforeAHangAreKept(t *testing.T) {
	for _, name := range []string{"Load", "KeyErrors", "wrapped KeyErrors"} {
		t.Run(name, func(t *testing.T) {
			onColdAndWarmCache(t, forms[name], func(tb *table, p process, keys []string) {
				tb.set("new", map[string]string{"9": "hang"}) // the last row in the index
				began := time.Now()
				p.wantCount("new", 49, keys)
				if took := time.Since(began); took > rowTimeout {
					p.w.Errorf("the read took %v", took)
				}
			})
		})
	}
}

// The first row in the index keeps the loader from reaching any other. The callers give up before the load.
func TestRT8_OneBadRowDoesNotFreezeItsBatch(t *testing.T) {
	for _, name := range []string{"KeyErrors", "a plain error"} {
		for _, row := range []string{"hang", "hang beyond the context", "panic"} {
			t.Run(name+"/"+row, func(t *testing.T) {
				onColdAndWarmCache(t, forms[name], func(tb *table, p process, keys []string) {
					tb.set("new", map[string]string{"0": row})
					var fresh []int
					for range 5 { // The bad row is in batches of 50, 13, 4 and 1.
						ctx, cancel := context.WithTimeout(p.w.Context(), rowTimeout/2)
						next := time.After(rowTimeout * 5 / 2)
						fresh = append(fresh, p.count(ctx, "new", keys))
						cancel()
						<-next
					}
					if fresh[4] != 49 {
						p.w.Errorf("the reads got %v new rows, want 49 in the end", fresh)
					}
				})
			})
		}
	}
}

func TestRT8_SeveralBadRowsAreSeparatedToo(t *testing.T) {
	inWorld(t, func(w *world) {
		tb := w.newTable()
		w.cfg.TTL = time.Hour
		p, keys := tb.start(forms["KeyErrors"]), numbers(8)
		tb.set("new", map[string]string{"0": "panic", "2": "panic", "4": "panic", "6": "panic"})
		for range 20 {
			p.count(w.Context(), "new", keys)
			time.Sleep(time.Second) // the pause after a failure
		}
		p.wantCount("new", 4, keys)
	})
}

func TestAnOutageAddsFewCallsOfTheLoader(t *testing.T) {
	for row, calls := range map[string]uint64{"error": 1, "hang": 4} {
		for _, name := range []string{"KeyErrors", "wrapped KeyErrors", "a plain error"} {
			inWorld(t, func(w *world) {
				tb := w.newTable()
				p, keys := tb.start(forms[name]), numbers(20)
				tb.set(row, nil)
				p.wantCount("new", 0, keys)
				p.wantCount("new", 0, keys)
				p.wantCalls(1 + calls)

				tb.set("new", nil)
				time.Sleep(time.Second) // the pause after a failure
				p.wantCount("new", 20, keys)
				time.Sleep(rowTTL + time.Second)
				p.wantCount("new", 20, keys)
				p.wantCalls(1 + 2*calls + 1) // The keys are one batch again.
			})
		}
	}
}

func TestCloseDoesNotWaitForABatch(t *testing.T) {
	inWorld(t, func(w *world) {
		tb := w.newTable()
		p := tb.start(forms["KeyErrors"])
		tb.set("hang beyond the context", nil)
		w.callers.Go(func() {
			if _, err := p.GetMany(w.Context(), numbers(2)); !errors.Is(err, readthrough.ErrClosed) {
				w.Error(err)
			}
		})
		time.Sleep(rowTimeout / 2)
		began := time.Now()
		p.Close()
		if took := time.Since(began); took > 0 {
			w.Errorf("Close took %v", took)
		}
	})
}
