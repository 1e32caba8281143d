package client

import (
	"context"
	"iter"

	"github.com/ringfort/ringfort/shardmap"
)

// ScanOption configures a Scan or a Count.
type ScanOption interface{ scan(c *scanConfig) }

type scanConfig struct {
	params
	reverse bool
	bySlot  bool
	ordered bool // the order was chosen
	limit   uint64
	count   bool
	report  *ScanReport
	missing func(shardmap.Arc, error) // of SkipUnavailable
}

type scanOption func(c *scanConfig)

func (o scanOption) scan(c *scanConfig) { o(c) }

// Reverse scans from the last key to the first.
func Reverse() ScanOption { return scanOption(func(c *scanConfig) { c.reverse = true }) }

// Limit ends a scan after n items; n is at least 1.
func Limit(n int) ScanOption {
	return scanOption(func(c *scanConfig) {
		if n < 1 {
			c.reject("a limit is at least 1, not %d", n)
			return
		}
		c.limit = uint64(n)
	})
}

// ByKey scans in the order of the keys' bytes, which is the default. Where the keys
// lie in several shards, the shards' streams are merged.
func ByKey() ScanOption { return scanOption(func(c *scanConfig) { c.setOrder(false) }) }

// BySlot scans one shard after the other, and in each by slot and then by key: the
// cheapest order over many slots, one pass over each shard.
func BySlot() ScanOption { return scanOption(func(c *scanConfig) { c.setOrder(true) }) }

func (c *scanConfig) setOrder(bySlot bool) {
	if c.ordered && c.bySlot != bySlot {
		c.reject("both ByKey and BySlot")
	}
	c.ordered, c.bySlot = true, bySlot
}

// WithReport makes the scan write into r what it has cost so far and where a watch can go
// on from. The goroutine that runs the loop writes it, between items.
func WithReport(r *ScanReport) ScanOption { return scanOption(func(c *scanConfig) { c.report = r }) }

// ScanReport is what a scan says about itself.
type ScanReport struct {
	Items    uint64 // given out, or counted
	Seeks    uint64 // positions that the nodes sought in their storage
	Examined uint64 // keys that the nodes looked at
	Streams  int    // streams begun: one per shard, and one more after each interruption and for each batch
	Resumed  int    // streams that went on where an earlier one had ended
	position Token
}

// Token is the position of the scan: for each shard read so far, the version of the
// snapshot that it was read from. A watch From it gets every change that the scan does not
// show. After an interruption the rest may be read from a newer snapshot; the watch then
// repeats changes that the scan has shown. The token is complete when the scan has
// finished, and for ByKey from the first item on.
func (r *ScanReport) Token() Token { return r.position }

// Scan gives out the items of the chosen keys, in order, by streams that read a
// page at a time:
//
//	for item, err := range c.Scan(ctx, client.Prefix("user/")) { … }
//
// An error is the last thing that the loop sees. Within one shard the scan is of one
// snapshot; shards are read each at a time of its own. A stream that is interrupted,
// by a leader change or because the loop took long, goes on behind the last key at
// a newer snapshot: no key that stays unchanged is repeated or passed over. Due
// keys are not shown.
//
// A scan by key holds at most 48 streams open, whatever the number of shards: 32 that
// stay, and others that are read in batches, each of a newer snapshot, as after an
// interruption. It holds a page of 256 KiB and a value for each that stays, and 16 MiB
// for all other shards together, or a key of each where that is more; beyond that
// there is what the connections have under way. Values that do not fit are read when
// it is their turn. Other scans hold one page.
// The context ends the whole scan; without a deadline a scan ends with ErrTimeout
// when nothing at all comes for the client's timeout.
func (c *Client) Scan(ctx context.Context, keys Keys, opts ...ScanOption) iter.Seq2[Item, error] {
	return func(yield func(Item, error) bool) {
		s, err := c.newScan(ctx, verbScan, keys, opts)
		defer s.end(&err)
		if err == nil && s.bySlot {
			err = s.eachShard(func(st *shardScan) error { return s.drain(st, yield) })
		} else if err == nil {
			err = s.merge(yield)
		}
		if err == errStop {
			err = nil
		}
		if err != nil {
			yield(Item{}, err)
		}
	}
}

// countAhead is how many shards count at the same time as the one whose turn it is. Nodes
// bound how many scans they serve.
const countAhead = 4

// Count returns how many of the chosen keys exist, without sending their values. Otherwise
// it is like a Scan BySlot: one snapshot per shard, each of its own time.
func (c *Client) Count(ctx context.Context, keys Keys, opts ...ScanOption) (uint64, error) {
	s, err := c.newScan(ctx, verbCount, keys, opts)
	defer s.end(&err)
	if err != nil {
		return 0, err
	}
	err = s.eachShard(func(st *shardScan) error {
		// Start some shards ahead, so that they count at the same time.
		for i := 0; i < min(countAhead, len(s.pending)); i++ {
			if s.pending[i].stream == nil {
				if err := s.pending[i].open(s.insertAfter(i)); err != nil {
					return err
				}
			}
		}
		for !st.done {
			n, err := st.receive(s.addNext)
			if err != nil {
				return err
			}
			s.given += n
			s.report.Items = s.given
		}
		return nil
	})
	return s.given, err
}

// deleteStep is how many keys DeleteRange removes at a time.
const deleteStep = 512

// DeleteProgress is how far a DeleteRange has come.
type DeleteProgress struct {
	Deleted  uint64  // keys so far
	Fraction float64 // of the slots, from 0 to 1
}

// DeleteRange removes the chosen keys, by a scan in the order of slots and deletes in steps
// of some hundred keys. It is no transaction: others see it happen, and keys that are
// written meanwhile may or may not survive. An error leaves the rest as it is, and the call
// may be repeated. After each step progress is called, unless it is nil, in the caller's
// goroutine.
//
// It returns how many keys were found and deleted. A delete whose outcome is unknown ends
// it with ErrInDoubt, as any write.
func (c *Client) DeleteRange(ctx context.Context, keys Keys, progress func(DeleteProgress)) (uint64, error) {
	s, err := c.newScan(ctx, verbDeleteRange, keys, nil)
	defer s.end(&err)
	if err != nil {
		return 0, err
	}
	s.keysOnly = true
	step := make([]string, 0, deleteStep)
	flush := func(behind shardmap.Slot) error {
		if len(step) > 0 {
			results, err := c.finishMany(s.ctx, c.deletes(step, nil))
			for i := range results {
				if results[i].Err == nil {
					s.given++
				}
			}
			if err != nil {
				return err
			}
			step = step[:0]
		}
		if progress != nil {
			arc := keys.arc()
			progress(DeleteProgress{Deleted: s.given, Fraction: float64(behind-arc.From) / float64(arc.Len())})
		}
		return nil
	}
	err = s.eachShard(func(st *shardScan) error {
		for {
			ok, err := st.next(s.addNext)
			if err != nil {
				return err
			}
			if !ok {
				return nil
			}
			step = append(step, st.take().Key)
			if len(step) == deleteStep {
				if err := flush(shardmap.SlotOf([]byte(step[len(step)-1]))); err != nil {
					return err
				}
			}
		}
	})
	if err == nil {
		err = flush(keys.arc().To)
	}
	return s.given, err
}
