package mvcc

import (
	"bytes"
	"cmp"
	"math"
	"slices"
)

// SortTarget and SortOrder have the numbers of etcd's API.
type (
	SortTarget int32
	SortOrder  int32
)

// The targets.
const (
	ByKey SortTarget = iota
	ByVersion
	ByCreateRevision
	ByModRevision
	ByValue
)

// The orders.
const (
	Unsorted SortOrder = iota
	Ascending
	Descending
)

// Range is etcd's RangeRequest, and returns KVs, Count and More. It has no bound of its own, so outside
// a transaction, callers read the pages of [Range.Scan] and pass their sum to [Range.Shape].
type Range struct {
	Span
	Revision, Limit                      int64
	SortTarget                           SortTarget
	SortOrder                            SortOrder
	KeysOnly, CountOnly                  bool
	MinModRevision, MaxModRevision       int64
	MinCreateRevision, MaxCreateRevision int64
}

func (*Range) kind() kind { return kindRange }

func (r *Range) code(c *codec) {
	r.Span.code(c)
	c.ints(&r.Revision, &r.Limit, &r.MinModRevision, &r.MaxModRevision, &r.MinCreateRevision, &r.MaxCreateRevision)
	codeEnum(c, &r.SortTarget)
	codeEnum(c, &r.SortOrder)
	c.flags(&r.KeysOnly, &r.CountOnly)
}

// Effect implements Request.
func (*Range) Effect() Effect { return Reads }

func (r *Range) run(s *store) (Response, error) {
	all, err := r.Scan().read(s, page{}, false)
	r.Shape(&all)
	return all, err
}

// Sorts reports whether the limit applies only after the keys are sorted. As in etcd, a target without an
// order sorts just the first keys.
func (r *Range) Sorts() bool {
	return r.SortOrder != Unsorted && (r.SortTarget != ByKey || r.SortOrder != Ascending)
}

// Filters reports whether the range has a bound on revisions.
func (r *Range) Filters() bool {
	return r.MinModRevision != 0 || r.MaxModRevision != 0 || r.MinCreateRevision != 0 || r.MaxCreateRevision != 0
}

// Scan returns the request for the keys that the range needs.
func (r *Range) Scan() *Scan {
	scan := &Scan{Span: r.Span, Revision: r.Revision, Limit: math.MaxInt64, Counts: true}
	scan.KeysOnly = r.KeysOnly && r.SortTarget != ByValue
	switch {
	case r.CountOnly:
		scan.Limit = 0
	case r.Limit > 0 && r.Limit < math.MaxInt64 && !r.Sorts() && !r.Filters():
		scan.Limit = r.Limit + 1 // which tells whether there are more
	}
	return scan
}

// order drops the keys that the filters exclude, and sorts the others.
func (r *Range) order(kvs []KeyValue) []KeyValue {
	if r.Filters() {
		kvs = slices.DeleteFunc(kvs, r.excludes)
	}
	if r.SortTarget != ByKey || r.SortOrder == Descending {
		slices.SortStableFunc(kvs, r.compare) // an unstable order could differ between replicas
	}
	return kvs
}

func (r *Range) excludes(kv KeyValue) bool {
	return outside(kv.ModRevision, r.MinModRevision, r.MaxModRevision) ||
		outside(kv.CreateRevision, r.MinCreateRevision, r.MaxCreateRevision)
}

// Append adds a page of the scan to the earlier ones. It keeps only keys that the range may return, so that
// a sorted or filtered range needs memory for its result, and not for its span.
func (r *Range) Append(kvs, page []KeyValue) []KeyValue {
	if !r.Sorts() && !r.Filters() {
		if kvs == nil {
			return page
		}
		return append(kvs, page...)
	}
	for _, kv := range page {
		if !r.excludes(kv) {
			kv.Key = bytes.Clone(kv.Key) // one key must not hold its whole page
			kv.Value = bytes.Clone(kv.Value)
			kvs = append(kvs, kv)
		}
	}
	if r.Limit > 0 && int64(len(kvs))/2 > r.Limit {
		kvs = r.order(kvs)
		clear(kvs[r.Limit+1:])
		kvs = kvs[:r.Limit+1]
	}
	return kvs
}

// Shape turns the result of the whole scan into that of the range.
func (r *Range) Shape(all *Response) {
	all.KVs = r.order(all.KVs)
	all.More = r.Limit > 0 && int64(len(all.KVs)) > r.Limit
	if all.More {
		all.KVs = all.KVs[:r.Limit]
	}
	if r.KeysOnly {
		for i := range all.KVs {
			all.KVs[i].Value = nil
		}
	}
}

func outside(n, lowest, highest int64) bool {
	return lowest != 0 && n < lowest || highest != 0 && n > highest
}

func (r *Range) compare(a, b KeyValue) int {
	if r.SortOrder == Descending {
		a, b = b, a
	}
	switch r.SortTarget {
	case ByVersion:
		return cmp.Compare(a.Version, b.Version)
	case ByCreateRevision:
		return cmp.Compare(a.CreateRevision, b.CreateRevision)
	case ByModRevision:
		return cmp.Compare(a.ModRevision, b.ModRevision)
	case ByValue:
		return bytes.Compare(a.Value, b.Value)
	}
	return bytes.Compare(a.Key, b.Key)
}

// Scan reads one page of a span in the order of its keys. It returns KVs, and as Count the number of keys
// that it has passed. With More, it has ended before Next.
type Scan struct {
	Span
	// Revision is the current one unless it is positive.
	Revision int64
	// Limit bounds the keys that are returned. With Counts, the scan goes on to count the others.
	Limit  int64
	Counts bool
	// KeysOnly leaves out the values, and as in etcd also the leases.
	KeysOnly bool

	walks bool // an earlier page has found that counting is cheaper without the index
}

func (*Scan) kind() kind { return kindScan }

func (r *Scan) code(c *codec) {
	r.Span.code(c)
	c.ints(&r.Revision, &r.Limit)
	c.flags(&r.Counts, &r.KeysOnly, &r.walks)
}

// Effect implements Request.
func (*Scan) Effect() Effect { return Reads }

// Advance moves the scan past a page, and reports whether another page follows.
func (r *Scan) Advance(p *Response) bool {
	if r.Revision <= 0 {
		r.Revision = p.Revision
	}
	r.Key = p.Next
	r.walks = r.walks || p.Count > int64(len(p.KVs))
	r.Limit -= int64(len(p.KVs))
	return p.More && (r.Limit > 0 || r.Counts)
}

func (r *Scan) run(s *store) (Response, error) { return r.read(s, s.newPage(), true) }

func (r *Scan) read(s *store, p page, paged bool) (Response, error) {
	res := Response{Revision: s.current()}
	revision := r.Revision
	switch {
	case revision > res.Revision:
		return res, ErrFutureRevision
	case revision <= 0:
		revision = res.Revision
	case revision < s.Compacted:
		return res, ErrCompacted
	}
	passed, walks := false, r.walks || len(r.End) == 0
	s.each(r.Span, revision, min(r.Limit, chunkRecords)+1, func(key []byte, v *version) bool {
		wanted := int64(len(res.KVs)) < r.Limit
		if !wanted && r.Counts && !walks {
			if rest, counted := s.count(Span{key, r.End}, revision); counted {
				res.Count += rest
				return false
			}
			walks = true
		}
		if paged && passed && p.full() || v != nil && !wanted && !r.Counts {
			res.More = true
			res.Next = bytes.Clone(key)
			return false
		}
		passed = true
		if v == nil {
			return true
		}
		res.Count++
		if wanted {
			kv := s.keep(key, v, !r.KeysOnly)
			if r.KeysOnly {
				kv.Lease = 0
			}
			p.bytes += kv.Size()
			res.KVs = append(res.KVs, kv)
		}
		return true
	})
	return res, nil
}
