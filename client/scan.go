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

	inTx       bool
	stated     bool // Consistent was given
	forCheck   bool // it is consistent, or part of a transaction
	consistent bool // it shows one moment
	at         Token
	ofSnapshot bool          // at belongs to a Snapshot
	maxSilence time.Duration // with a silent node, if it is not the usual; see pin
	keep       kvv1.Keep
	avoid      []*conn // nodes that could keep no snapshot for an earlier try

	expiredBy      uint64             // the shard time by which it hides expired keys, unless that is the present
	removesExpired bool               // see scan_expired.go
	expirations    *firstExpirations  // nil if no commit or later read can depend on the scan
	showsFrom      []*kvv1.ArcVersion // the expirations of the run's earlier reads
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

// BySlot scans in the order of the slots, and by key within each. It makes a single pass over
// each shard and is the cheapest order for reading many keys.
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
	// These describe a scan that shows one moment.
	Checks       int    // times that it checked its range
	Restarts     int    // times that it began again because the range had changed
	Holds        int    // times that it asked writers to wait
	HistoryBytes uint64 // bytes of history files that its checks read

	position    Token
	expirations *firstExpirations
}

// Token returns the position of the scan: the snapshot version of each shard read so far. A
// watch started [From] this token receives every change that the scan does not reflect. If a
// [Piecewise] scan was interrupted, the watch also delivers some changes that the scan already reflects.
//
// The token is complete as soon as the first item is returned. For a Piecewise scan in [BySlot]
// order, it is complete only when the scan has finished.
func (r *ScanReport) Token() Token {
	t := r.position
	t.expirations = r.expirations
	return t
}

// Scan returns an iterator over the selected keys, in order. Results are streamed one page
// at a time.
//
//	for item, err := range c.Scan(ctx, client.Prefix("user/")) { … }
//
// An error ends the iteration. The scan shows all shards as they were at one moment during the call,
// so it sees each transaction completely or not at all. Expired keys are not returned. Inside
// [Client.Update], use [Tx.Scan].
//
// If a range in several shards keeps changing while the scan starts, its writers wait briefly. They never
// wait while the results are read. The scan loses its node if that crashes, or if the scan outlasts the
// seconds for which a stopping node waits. It then continues on others only if the rest of its range is
// unchanged, and otherwise fails with [ErrChanged]. Pass [Piecewise] to resume on the current data instead.
// For further pages of the same moment, use [At].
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

// Count returns the number of selected keys without transferring their values. It has the guarantees
// of [Client.Scan].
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
	if small, err := s.countSmall(); small || err != nil {
		return err
	}
	switch {
	case s.consistent:
		return s.runConsistent((*scan).countConsistent)
	case s.bySlot:
		return s.readShards(nil)
	}
	if err := s.countAll(); err != nil {
		return err
	}
	return s.removeExpired()
}
