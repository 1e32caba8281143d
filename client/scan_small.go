package client

import (
	"cmp"
	"context"
	"slices"

	kvv1 "github.com/ringfort/ringfort/api/kv/v1"
	"github.com/ringfort/ringfort/shardmap"
)

// Reading a key range in slot order costs one seek per slot, but then little per key. Reading it in
// key order costs one seek per key. Scans that need slot order or no order therefore try key order
// first, and abandon it once the selection has enough keys to be worth the seeks.
const (
	smallScanItems  = 512
	smallScanBytes  = 256 << 10
	smallCountItems = shardmap.Slots / 2
)

// mayBeSmall reports whether key order is worth trying. Without bounds, slot order needs no seeks.
// A scan that is divided by slots would repeat the attempt for every part, and a later page already
// knows its result. The attempt keeps no snapshot, which a page with a limit may need for the next.
func (s *scan) mayBeSmall() bool {
	paged := s.limit != 0 && s.keep != kvv1.Keep_KEEP_UNSPECIFIED
	return s.bySlot && !paged && s.missing == nil && (s.keys.from != "" || s.keys.to != "") &&
		s.keys.arc().Len() == shardmap.Slots && s.startAfter == ""
}

// trySmall runs read on a scan of the same keys in key order. If that ends within most items, it
// takes the place of this scan. It stays within the scan's limit, so a short page remains cheap.
func (s *scan) trySmall(most uint64, read func(*scan) error) (small bool, err error) {
	if !s.mayBeSmall() {
		return false, nil
	}
	trial := &scan{scanConfig: s.scanConfig, client: s.client, verb: s.verb, keys: s.keys}
	trial.bySlot, trial.reverse, trial.limit = false, false, min(most, cmp.Or(s.limit, most))+1
	trial.keep = kvv1.Keep_KEEP_UNSPECIFIED // no page follows a small result
	trial.ctx, trial.cancel = context.WithCancel(s.ctx)
	defer trial.cancel()
	before := s.report.position
	if !s.consistent {
		err = trial.start()
	}
	if err == nil {
		err = read(trial)
	}
	if err != nil && err != errStop {
		return false, err
	}
	if err == errStop || s.report.Resumed > 0 && !s.consistent { // slot order promises one snapshot per shard
		s.report.Items, s.report.Resumed, s.report.position = 0, 0, before
		return false, nil
	}
	s.report.Items = 0
	return true, nil
}

// emitSmall gives out all items in slot order if there are few.
func (s *scan) emitSmall(yield func(Item, error) bool) (small bool, err error) {
	var items []Item
	size := 0
	small, err = s.trySmall(smallScanItems, func(trial *scan) error {
		return trial.run(func(item Item, _ error) bool {
			items = append(items, item)
			size += len(item.Key) + len(item.Value)
			return size <= smallScanBytes && (item.Collection == nil || !s.elements) // only slot order has pages
		})
	})
	if !small {
		return false, err
	}
	slices.SortStableFunc(items, func(a, b Item) int { return cmp.Compare(slotOf(a.Key), slotOf(b.Key)) })
	if s.reverse {
		slices.Reverse(items)
	}
	for i := 0; i < len(items) && err == nil; i++ {
		err = s.emit(items[i], yield)
	}
	return true, err
}

// countSmall counts the keys if there are few.
func (s *scan) countSmall() (small bool, err error) {
	var n uint64
	small, err = s.trySmall(smallCountItems, func(trial *scan) error {
		err := trial.runCount()
		n = trial.given
		return err
	})
	if small {
		s.given, s.report.Items = n, n
	}
	return small, err
}
