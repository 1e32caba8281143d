package collection

import (
	"bytes"
	"slices"
	"strconv"
)

const (
	// A hash or set with at most so many elements is fetched whole.
	wholeCount = 64
	// A walk fetches twice as many records each time, from minReadAhead to pageElements.
	minReadAhead = 16
)

// Cache is a Store that fetches the records of a collection from its shard as they are needed. They may be
// from later moments than the head, so whatever is computed from them must be verified.
type Cache struct {
	head      Head
	fetch     func(*Command) (Reply, error)
	points    map[string]Record // Deleted if there is none
	extents   []extent
	wanted    []query
	askedAll  bool
	readAhead int
}

// query is a triple of readRecords.
type query struct {
	span
	limit int
}

// extent has all records of a span, in order.
type extent struct {
	span
	records []Record
}

// NewCache returns an empty cache. Fetch runs a command on the stored collection.
func NewCache(head Head, fetch func(*Command) (Reply, error)) *Cache {
	return &Cache{head: head, fetch: fetch, points: make(map[string]Record), readAhead: minReadAhead}
}

// Prepare adds the records that a command is likely to need to the next request.
func (c *Cache) Prepare(cmd *Command) {
	t := c.head.Type
	if t != cmd.Spec.Type || !t.named() || c.head.Inline() || len(cmd.Args) == 0 && cmd.Spec.Counts() {
		return
	}
	if t != SortedSet && c.head.Count <= wholeCount && !c.askedAll {
		c.wanted, c.askedAll = append(c.wanted, query{allElements, wholeCount + 1}), true
		return
	}
	names, stride := cmd.names()
	for i := 0; i < len(names); i += stride {
		key := t.elementKey(names[i])
		if _, known := c.lookUp(key); !known {
			c.wanted = append(c.wanted, query{span: span{from: key}})
		}
	}
}

// names returns the arguments from the first field or member on, and the distance between those.
func (c *Command) names() (args [][]byte, stride int) {
	switch c.Spec.Name {
	case "hget", "hmget", "hdel", "hexists", "sadd", "srem", "sismember", "smismember", "zrem", "zscore", "zmscore":
		return c.Args, 1
	case "hset", "hmset", "hsetnx", "hincrby", "hincrbyfloat":
		return c.Args, 2
	case "zadd", "zincrby":
		return c.Args[1-len(c.Args)%2:], 2
	}
	return nil, 1
}

// Request returns the command that fetches the wanted records, or nil if there are none.
func (c *Cache) Request() *Command {
	if len(c.wanted) == 0 {
		return nil
	}
	cmd := &Command{Spec: recordsSpec}
	for _, q := range c.wanted[:min(len(c.wanted), pageElements)] {
		cmd.Args = append(cmd.Args, q.from, q.to, strconv.AppendInt(nil, int64(q.limit), 10))
	}
	return cmd
}

// Fill takes the reply to the last Request. It returns ErrInconsistent if the collection is gone.
func (c *Cache) Fill(reply Reply) error {
	switch {
	case len(reply.Items) < 2 || len(reply.Items) > 1+len(c.wanted):
		return ErrMalformed
	case !bytes.Equal(reply.Items[0].Text, c.head.ID[:]):
		return ErrInconsistent
	}
	for _, part := range reply.Items[1:] {
		if len(part.Items)%2 == 0 {
			return ErrMalformed
		}
		var records []Record
		for pair := range slices.Chunk(part.Items[1:], 2) {
			records = append(records, Record{Key: pair[0].Text, Value: pair[1].Text})
		}
		c.add(c.wanted[0], records, part.Items[0].Int != 0)
		c.wanted = c.wanted[1:]
	}
	return nil
}

func (c *Cache) add(q query, records []Record, complete bool) {
	switch {
	case q.limit == 0:
		c.points[string(q.from)] = append(records, Record{Deleted: true})[0]
		return
	case complete || len(records) == 0:
	case q.limit < 0:
		q.from = records[len(records)-1].Key
	default:
		q.to = successor(records[len(records)-1].Key)
	}
	if q.limit < 0 {
		slices.Reverse(records)
	}
	c.extents = append(c.extents, extent{q.span, records})
}

// load fetches some of the wanted records, or those of the query if none are wanted.
func (c *Cache) load(q query) error {
	if len(c.wanted) == 0 {
		if c.wanted = append(c.wanted, q); q.limit != 0 {
			c.readAhead = min(2*c.readAhead, pageElements)
		}
	}
	reply, err := c.fetch(c.Request())
	if err != nil {
		return err
	}
	return c.Fill(reply)
}

// walkQuery stops at the next extent, so that no record is fetched and kept twice.
func (c *Cache) walkQuery(s span, reverse bool) query {
	inside := func(key []byte) bool { return bytes.Compare(s.from, key) < 0 && bytes.Compare(key, s.to) < 0 }
	for _, e := range c.extents {
		if reverse && inside(e.to) {
			s.from = e.to
		} else if !reverse && inside(e.from) {
			s.to = e.from
		}
	}
	if reverse {
		return query{s, -c.readAhead}
	}
	return query{s, c.readAhead}
}

// extentAt returns the extent in which a walk of a span begins, or nil.
func (c *Cache) extentAt(s span, reverse bool) *extent {
	for i := range c.extents {
		e := &c.extents[i]
		if reverse && bytes.Compare(e.from, s.to) < 0 && bytes.Compare(s.to, e.to) <= 0 ||
			!reverse && bytes.Compare(e.from, s.from) <= 0 && bytes.Compare(s.from, e.to) < 0 {
			return e
		}
	}
	return nil
}

func (e *extent) search(key []byte) (int, bool) {
	return slices.BinarySearchFunc(e.records, key, func(rec Record, key []byte) int { return bytes.Compare(rec.Key, key) })
}

func (c *Cache) lookUp(key []byte) (rec Record, known bool) {
	if rec, known = c.points[string(key)]; known {
		return rec, true
	}
	e := c.extentAt(span{from: key}, false)
	if e != nil {
		if i, found := e.search(key); found {
			return e.records[i], true
		}
	}
	return Record{Deleted: true}, e != nil
}

// Get implements Store.
func (c *Cache) Get(key []byte) (value []byte, found bool, err error) {
	for err == nil {
		if rec, known := c.lookUp(key); known {
			return rec.Value, !rec.Deleted, nil
		}
		err = c.load(c.pointQuery(key))
	}
	return nil, false, err
}

// pointQuery reads ahead in a list, because one pop is often followed by more. It continues from a known
// neighbor, and otherwise toward the middle.
func (c *Cache) pointQuery(key []byte) query {
	if c.head.Type == List && key[0] == elementSpace {
		r := run{Collection: &Collection{head: c.head}}
		if at := positionOf(key[1:]); r.first() <= at && at <= r.last() {
			inLeftHalf := at-r.first() < r.last()-at
			rightward := c.knowsPosition(at-1) || inLeftHalf && !c.knowsPosition(at+1)
			return c.walkQuery(r.onward(rightward, at), !rightward)
		}
	}
	return query{span: span{from: key}}
}

func (c *Cache) knowsPosition(position uint64) bool {
	_, known := c.lookUp(List.elementKey(positionName(position)))
	return known
}

// Walk implements Store.
func (c *Cache) Walk(from, to []byte, reverse bool, visit func(key, value []byte) bool) error {
	for rest := (span{from, to}); !rest.empty(); {
		e := c.extentAt(rest, reverse)
		if e == nil {
			if err := c.load(c.walkQuery(rest, reverse)); err != nil {
				return err
			}
			continue
		}
		first, _ := e.search(rest.from)
		end, _ := e.search(rest.to)
		records := slices.All(e.records[first:end])
		if reverse {
			records, rest.to = slices.Backward(e.records[first:end]), e.from
		} else {
			rest.from = e.to
		}
		for _, rec := range records {
			if !visit(rec.Key, rec.Value) {
				return nil
			}
		}
	}
	return nil
}
