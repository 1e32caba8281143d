package rangedelete

import (
	"context"
	"errors"
	"iter"
	"sync"
	"testing"

	"github.com/ringfort/ringfort/internal/slottag"
	"github.com/ringfort/ringfort/shardmap"
)

// oneKeyPerSlot deletes in batches of three, and cannot scan the slot lost.
func oneKeyPerSlot(lost shardmap.Slot) *Deletion {
	var gone sync.Map
	return &Deletion{
		Batch: 3,
		Scan: func(_ context.Context, arc shardmap.Arc) iter.Seq2[string, error] {
			return func(yield func(string, error) bool) {
				for slot := arc.From; slot < arc.To; slot++ {
					if slot == lost {
						yield("", errors.New("lost"))
						return
					}
					key := slottag.Of(slot)
					if _, isGone := gone.Load(key); !isGone && !yield(key, nil) {
						return
					}
				}
			}
		},
		Delete: func(_ context.Context, keys []string) (uint64, error) {
			for _, key := range keys {
				gone.Store(key, true)
			}
			return uint64(len(keys)), nil
		},
		Overloaded: func(error) bool { return false },
		Divide:     func(arc shardmap.Arc) []shardmap.Arc { return Divide(nil, arc) },
		Width:      func() int { return 2 },
	}
}

func TestADeletionCoversSlotsInAnyOrder(t *testing.T) {
	deleted, errs := oneKeyPerSlot(99).Run(t.Context(), []shardmap.Arc{{From: 20, To: 30}, {From: 0, To: 2}, {From: 5, To: 10}})
	if errs != nil {
		t.Fatal(errs)
	}
	if deleted != 17 {
		t.Errorf("deleted %d keys, want 17", deleted)
	}
}

func TestADeletionDeletesWhatAFailedScanHasFound(t *testing.T) {
	deleted, errs := oneKeyPerSlot(2).Run(t.Context(), []shardmap.Arc{{To: 10}})
	if len(errs) != 1 {
		t.Errorf("got the errors %v, want that of the scan", errs)
	}
	if deleted != 2 {
		t.Errorf("deleted %d keys, want 2", deleted)
	}
}
