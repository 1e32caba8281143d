package clients

import (
	"context"
	"errors"
	"fmt"
	"iter"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/ringfort/ringfort/client"
	"github.com/ringfort/ringfort/node/nodetest"
)

const (
	stalledKeys = 2000
	forever     = time.Hour
)

// stalledRead is a cluster in which the node that serves a reader is about to fail.
type stalledRead struct {
	application
	cluster *nodetest.Cluster
	busy    bool
}

func onStalledRead(t *testing.T, busy bool, test func(t *testing.T, r stalledRead)) {
	synctest.Test(t, func(t *testing.T) {
		c := nodetest.Start(t, nodetest.Options{Shards: 3, Latency: time.Millisecond, WrapDisk: nodetest.BenchmarkDisk})
		r := stalledRead{openApplication(t, c), c, busy}
		r.fill(stalledKeys, account, "o")
		test(t, r)
	})
}

func (r stalledRead) serverOf(item client.Item) *nodetest.Server {
	if r.busy {
		r.put(account(stalledKeys-1), "n")
	}
	for _, s := range r.cluster.Servers {
		if string(s.Node().Self().ID) == item.Served.Node {
			return s
		}
	}
	r.t.Fatalf("no node has served %+v", item)
	return nil
}

// stall changes the last key if the range is busy, and then pauses the node that has served an item.
func (r stalledRead) stall(item client.Item, d time.Duration) {
	resume := r.serverOf(item).Pause()
	timer := time.AfterFunc(d, resume)
	r.t.Cleanup(func() {
		timer.Stop()
		resume()
	})
}

// firstPage returns the first item of a listing, and its token.
func (r stalledRead) firstPage() (first client.Item, _ client.Token) {
	var report client.ScanReport
	for item, err := range r.Scan(r.t.Context(), busyDir, client.Consistent(), client.Limit(1), client.WithReport(&report)) {
		if err != nil {
			r.t.Fatal(err)
		}
		first = item
	}
	return first, report.Token()
}

// countOld counts the items that have their first value.
func countOld(items iter.Seq2[client.Item, error], onFirst func(client.Item)) (n int, _ error) {
	for item, err := range items {
		if err != nil {
			return n, err
		}
		if n == 0 && onFirst != nil {
			onFirst(item)
		}
		n += strings.Count(string(item.Value), "o")
	}
	return n, nil
}

// stalledReaders each stall their node once they have their moment, and then count the old values.
var stalledReaders = map[string]func(r stalledRead, stall time.Duration) (int, error){
	"one scan": func(r stalledRead, stall time.Duration) (int, error) {
		return countOld(r.Scan(r.t.Context(), busyDir, client.Consistent()), func(item client.Item) { r.stall(item, stall) })
	},
	"a later page": func(r stalledRead, stall time.Duration) (int, error) {
		first, token := r.firstPage()
		r.stall(first, stall)
		return countOld(r.Scan(r.t.Context(), busyDir, client.At(token)), nil)
	},
	"a later page of a new client": func(r stalledRead, stall time.Duration) (int, error) {
		first, token := r.firstPage()
		r.stall(first, stall)
		return countOld(openApplication(r.t, r.cluster).Scan(r.t.Context(), busyDir, client.At(token)), nil)
	},
	"a scan of a snapshot": func(r stalledRead, stall time.Duration) (int, error) {
		snap, first := r.snapshot()
		r.stall(first, stall)
		return countOld(snap.Scan(r.t.Context(), busyDir), nil)
	},
	"a count of a snapshot": func(r stalledRead, stall time.Duration) (int, error) {
		snap, first := r.snapshot()
		r.stall(first, stall)
		n, err := snap.Count(r.t.Context(), busyDir)
		return int(n), err
	},
	"a get of a snapshot": func(r stalledRead, stall time.Duration) (int, error) {
		snap, first := r.snapshot()
		r.stall(first, stall)
		item, err := snap.Get(r.t.Context(), account(stalledKeys-1))
		return stalledKeys * strings.Count(string(item.Value), "o"), err
	},
	"a scan of a transaction": func(r stalledRead, stall time.Duration) (int, error) {
		tx, err := r.Begin(r.t.Context())
		if err != nil {
			return 0, err
		}
		n, _ := countOld(tx.Scan(busyDir), func(item client.Item) { r.stall(item, stall) }) // Commit reports any error
		return n, tx.Commit()
	},
}

func (r stalledRead) snapshot() (*client.Snapshot, client.Item) {
	snap, err := r.Snapshot(r.t.Context(), busyDir)
	if err != nil {
		r.t.Fatal(err)
	}
	first, err := snap.Get(r.t.Context(), account(0))
	if err != nil {
		r.t.Fatal(err)
	}
	return snap, first
}

func TestRG7_AStallEndsNoSnapshot(t *testing.T) {
	for name, read := range stalledReaders {
		for _, stall := range []time.Duration{700 * time.Millisecond, 5 * time.Second} {
			onStalledRead(t, true, func(t *testing.T, r stalledRead) {
				if n, err := read(r, stall); n != stalledKeys || err != nil {
					t.Errorf("%s has seen %d old values through a stall of %v: %v", name, n, stall, err)
				}
			})
		}
	}
}

func TestRG7_AReadOfUnchangedKeysLeavesAHungNode(t *testing.T) {
	for name, read := range stalledReaders {
		onStalledRead(t, false, func(t *testing.T, r stalledRead) {
			began := time.Now()
			n, err := read(r, forever)
			if took := time.Since(began); n != stalledKeys || err != nil || took > 2*time.Second {
				t.Errorf("%s has seen %d old values in %v: %v", name, n, took, err)
			}
		})
	}
}

// A program that starts its listing again after ErrChanged must get there, even if its deadlines are short.
func TestRG7_OnlyALostSnapshotIsAFinalError(t *testing.T) {
	onStalledRead(t, true, func(t *testing.T, r stalledRead) {
		first, token := r.firstPage()
		r.stall(first, 12*time.Second)
		page := func() error {
			ctx, cancel := context.WithTimeout(t.Context(), 3*time.Second)
			defer cancel()
			_, err := countOld(r.Scan(ctx, busyDir, client.At(token)), nil)
			return err
		}
		err := page()
		time.Sleep(15 * time.Second)
		if later := page(); !errors.Is(err, client.ErrChanged) || !errors.Is(err, client.ErrUnavailable) || later != nil {
			t.Errorf("the page has failed with %v, and after the stall with %v", err, later)
		}
	})
	onStalledRead(t, true, func(t *testing.T, r stalledRead) {
		snap, first := r.snapshot()
		errorsOfReads := func() []error {
			_, getErr := snap.Get(t.Context(), account(stalledKeys-1))
			_, countErr := snap.Count(t.Context(), busyDir)
			return []error{getErr, countErr}
		}
		want := func(when string, kind error) {
			for _, err := range errorsOfReads() {
				if !errors.Is(err, kind) || errors.Is(err, client.ErrChanged) || err != nil && !strings.Contains(err.Error(), "node at ") {
					t.Errorf("%s: got %v, want %v", when, err, kind)
				}
			}
		}
		r.stall(first, 22*time.Second)
		want("during a long stall", client.ErrTimeout)
		want("after it", nil)
		r.serverOf(first).Crash(0, nodetest.Rand(1))
		want("after a crash", client.ErrSnapshotGone)
	})
}

func TestRG7_AViewWaitsBrieflyForItsSnapshots(t *testing.T) {
	for stall, wantRuns := range map[time.Duration]int{700 * time.Millisecond: 2, forever: 3} {
		onStalledRead(t, true, func(t *testing.T, r stalledRead) {
			runs := 0
			err := r.View(t.Context(), func(tx *client.Tx) error {
				runs++
				countIn(tx)
				first, _ := tx.Get(account(0)) // View reports any error
				if runs == 2 {
					r.stall(first, stall)
				} else {
					r.put(account(stalledKeys-1), fmt.Sprint(runs))
				}
				_, err := tx.Get(account(stalledKeys - 1))
				return err
			})
			if err != nil || runs != wantRuns {
				t.Errorf("with a stall of %v, after %d runs: %v", stall, runs, err)
			}
		})
	}
}

func TestRG7_ATransactionThatLosesItsScanHasAConflict(t *testing.T) {
	onStalledRead(t, true, func(t *testing.T, r stalledRead) {
		if _, err := stalledReaders["a scan of a transaction"](r, forever); !errors.Is(err, client.ErrConflict) {
			t.Errorf("got %v, want a conflict", err)
		}
	})
}
