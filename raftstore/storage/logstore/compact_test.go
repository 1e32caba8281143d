package logstore

import (
	"context"
	"errors"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/cockroachdb/pebble/v2/vfs/errorfs"
)

// A copy waits while the disk is full, and a store waits for its compaction before it closes the database.
func TestACompactionCanBeCanceledWhileItWaitsForTheDisk(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var stall atomic.Bool
		d := mustOpen(t, options(t, errorfs.Wrap(vfs.NewMem(), errorfs.InjectorFunc(func(op errorfs.Op) error {
			if op.Kind == errorfs.OpCreate && strings.HasPrefix(op.Path, segmentsDir) && stall.Swap(false) {
				time.Sleep(3 * time.Second)
			}
			return nil
		}))))
		fill(t, createLog(t, d, 7))
		synctest.Wait()
		stall.Store(true)
		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		if err := d.Compact(ctx, true); !errors.Is(err, context.DeadlineExceeded) {
			t.Errorf("the compaction outlasted its context: %v", err)
		}
		must(t, d.Compact(t.Context(), true))
		mustClose(t, d)
	})
}
