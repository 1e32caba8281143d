package scans

import (
	"sort"

	"github.com/cockroachdb/pebble/v2"

	"github.com/ringfort/ringfort/raftstore/group/applied/rowcache"
	"github.com/ringfort/ringfort/raftstore/state"
	"github.com/ringfort/ringfort/raftstore/storage/keyindex"
	"github.com/ringfort/ringfort/shardmap"
)

// viewRows is the row cache as scan.Rows, in slot order. A replica that has applied an entry since the
// view was opened neither returns nor stores rows.
type viewRows []partRows

type partRows struct {
	end   shardmap.Slot
	rows  *rowcache.Shard
	index uint64 // of the replica in the view
}

// of requires a slot that the view serves.
func (r viewRows) of(slot shardmap.Slot) *partRows {
	return &r[sort.Search(len(r), func(i int) bool { return r[i].end > slot })]
}

func (r viewRows) Get(slot shardmap.Slot, key, buf []byte) (state.Value, bool) {
	p := r.of(slot)
	return p.rows.GetInto(buf, p.index, key)
}

func (r viewRows) Add(slot shardmap.Slot, key []byte, v state.Value) {
	p := r.of(slot)
	p.rows.AddSpare(p.index, key, v)
}

// dataCursor is an iterator as a scan.DataCursor.
type dataCursor struct{ *pebble.Iterator }

// Find skips the tables whose filters rule the key out, since a key is its own prefix.
func (c dataCursor) Find(key []byte) bool { return c.SeekPrefixGE(key) }

// indexCursor is an iterator over index entries as a scan.IndexCursor.
type indexCursor struct {
	*pebble.Iterator
	buf []byte
}

func (c *indexCursor) Key() []byte { return keyindex.UserKey(c.Iterator.Key()) }

// Next seeks past the old versions of an entry, of which a key that is written often has many.
func (c *indexCursor) Next() bool { return c.NextPrefix() }

func (c *indexCursor) SeekGE(key []byte) bool {
	c.buf = keyindex.Key(c.buf[:0], key)
	return c.Iterator.SeekGE(c.buf)
}

func (c *indexCursor) SeekLT(key []byte) bool {
	if len(key) == 0 {
		return c.Last()
	}
	c.buf = keyindex.Key(c.buf[:0], key)
	return c.Iterator.SeekLT(c.buf)
}
