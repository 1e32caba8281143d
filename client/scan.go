package client

import (
	"context"
	"iter"
	"time"

	kvv1 "github.com/ringfort/ringfort/api/kv/v1"
	"github.com/ringfort/ringfort/shardmap"
)

// ScanOption configures a Scan, a List or a Count.
type ScanOption interface{ scan(c *scanConfig) }

type scanConfig struct {
	params
	reverse  bool
	bySlot   bool
	ordered  bool // the order was chosen
	parallel bool
	limit    uint64
	count    bool
	elements bool      // collections arrive as pages
	tree     hierarchy // of a List
	report   *ScanReport
	missing  func(shardmap.Arc, error) // of SkipUnavailable

	sums   *kvv1.ScanSumming // nil unless nodes may send sums instead of elements
	addSum func(name string, keys, bytes uint64)

	startAfter string
	paged      bool // StartAfter was given, possibly with an empty key

	forCheck   bool // it is consistent, or part of a transaction
	consistent bool
	at         Token
	ofSnapshot bool          // at belongs to a Snapshot
	maxSilence time.Duration // with a silent node, if it is not the usual; see pin
	keep       kvv1.Keep
	// onNewView is called if a scan in a transaction reads from a view that has had no check. The scan continues.
	onNewView func()
}

type scanOption func(c *scanConfig)

func (o scanOption) scan(c *scanConfig) { o(c) }

// Reverse scans in descending order.
func Reverse() ScanOption { return scanOption(func(c *scanConfig) { c.reverse = true }) }

// Limit stops a scan after n items. n must be at least 1.
func Limit(n int) ScanOption {
	return scanOption(func(c *scanConfig) {
		if n < 1 {
			c.reject("the limit must be at least 1, not %d", n)
			return
		}
		c.limit = uint64(n)
	})
}

// ByKey scans in bytewise key order, which is the default. The client asks as few nodes
// as possible, and merges their streams if one node does not hold all the shards.
func ByKey() ScanOption { return scanOption(func(c *scanConfig) { c.setOrder(false) }) }

// BySlot scans one shard after another, ordered by slot and then by key. It makes a single
// pass over each shard and is the cheapest order for reading many keys.
func BySlot() ScanOption { return scanOption(func(c *scanConfig) { c.setOrder(true) }) }

// Parallel divides a scan in [ByKey] order among the nodes that lead its shards, instead of asking as
// few nodes as possible. That is faster for many thousands of values, and slower for a short listing.
// It has no effect with [FromFollower] or [Nearest], or if more than 16 nodes lead the shards.
func Parallel() ScanOption { return scanOption(func(c *scanConfig) { c.parallel = true }) }

func (c *scanConfig) setOrder(bySlot bool) {
	if c.ordered && c.bySlot != bySlot {
		c.reject("ByKey and BySlot are mutually exclusive")
	}
	c.ordered, c.bySlot = true, bySlot
}

// WithReport makes the scan record its cost so far and its position in r. The goroutine
// that runs the loop updates r between items.
func WithReport(r *ScanReport) ScanOption { return scanOption(func(c *scanConfig) { c.report = r }) }

// ScanReport holds the cost and the position of a scan; see [WithReport].
type ScanReport struct {
	Items    uint64 // items returned or counted
	Seeks    uint64 // storage seeks on the nodes
	Examined uint64 // keys that the nodes examined
	Streams  int    // streams used: one per node or shard, plus one per interruption and batch
	Resumed  int    // streams that resumed where an earlier stream ended
	// These describe a [Consistent] scan.
	Checks       int    // times that it checked its range
	Restarts     int    // times that it began again because the range had changed
	Holds        int    // times that it asked writers to wait
	HistoryBytes uint64 // bytes of history files that its checks read

	position Token
}

// Token returns the position of the scan: the snapshot version of each shard read so far. A
// watch started [From] this token receives every change that the scan does not reflect. If
// the scan was interrupted and resumed from a newer snapshot, the watch also delivers some
// changes that the scan already reflects.
//
// The token is complete when the scan has finished or, in [ByKey] order, as soon as the
// first item is returned.
func (r *ScanReport) Token() Token { return r.position }

// Scan returns an iterator over the selected keys, in order. Results are streamed one page
// at a time.
//
//	for item, err := range c.Scan(ctx, client.Prefix("user/")) { … }
//
// An error ends the iteration. Each shard is read from one snapshot, but the snapshots of
// different shards are taken at different times. If a stream is interrupted, by a leader
// change or a slow loop, the scan resumes after the last key from a newer snapshot. Keys
// that did not change are never repeated or skipped. Expired keys are not returned.
// For one snapshot of all shards, pass [Consistent]. Inside [Client.Update], use [Tx.Scan].
//
// Canceling ctx ends the whole scan before its next item. If ctx has no deadline, the scan fails with
// [ErrTimeout] when it receives nothing for the client's timeout.
func (c *Client) Scan(ctx context.Context, keys Keys, opts ...ScanOption) iter.Seq2[Item, error] {
	return func(yield func(Item, error) bool) { c.scanInto(ctx, verbScan, keys, opts, yield) }
}

// scanInto runs a scan as the body of an iterator.
func (c *Client) scanInto(ctx context.Context, v verb, keys Keys, opts []ScanOption, yield func(Item, error) bool) {
	s, err := c.newScan(ctx, v, keys, opts)
	defer s.end(&err)
	if err == nil {
		err = s.run(yield)
	}
	if err == errStop {
		err = nil
	}
	if err != nil {
		yield(Item{}, err)
	}
}

// Count returns the number of selected keys without transferring their values. Like a scan
// in [BySlot] order, it reads one snapshot per shard, each taken at a different time, unless
// it is [Consistent].
func (c *Client) Count(ctx context.Context, keys Keys, opts ...ScanOption) (uint64, error) {
	s, err := c.newScan(ctx, verbCount, keys, opts)
	defer s.end(&err)
	if err != nil {
		return 0, err
	}
	err = s.runCount()
	if err != nil && s.consistent { // the number may be of another moment
		return 0, err
	}
	return s.given, err
}

func (s *scan) runCount() error {
	if s.consistent {
		return s.runConsistent((*scan).countConsistent)
	}
	if !s.bySlot {
		return s.countAll()
	}
	if small, err := s.countSmall(); small || err != nil {
		return err
	}
	return s.readShards(nil)
}
