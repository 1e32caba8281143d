package scans

import (
	"sort"

	"github.com/ringfort/ringfort/raftstore/group/applied/rowcache"
	"github.com/ringfort/ringfort/raftstore/state"
	"github.com/ringfort/ringfort/raftstore/storage/keyindex"
	"github.com/ringfort/ringfort/raftstore/storage/statedb/gaps"
	"github.com/ringfort/ringfort/shardmap"
)

// viewRows is the row cache as scan.Rows, in slot order.
type viewRows []partRows

type partRows struct {
	end  shardmap.Slot
	rows rowcache.View
}

// of requires a slot that the view serves.
func (r viewRows) of(slot shardmap.Slot) *rowcache.View {
	return &r[sort.Search(len(r), func(i int) bool { return r[i].end > slot })].rows
}

func (r viewRows) Get(slot shardmap.Slot, key, buf []byte, withData, hit bool) (state.Value, bool) {
	return r.of(slot).Get(key, buf, withData, hit)
}

func (r viewRows) Add(slot shardmap.Slot, key []byte, v state.Value) {
	r.of(slot).Add(key, v)
}

// indexCursor is a cursor over index entries as a scan.IndexCursor.
type indexCursor struct {
	*gaps.Cursor
	buf []byte
}

func (c *indexCursor) Key() []byte { return keyindex.UserKey(c.Cursor.Key()) }

func (c *indexCursor) SeekGE(key []byte) bool {
	c.buf = keyindex.Key(c.buf[:0], key)
	return c.Cursor.SeekGE(c.buf)
}

func (c *indexCursor) SeekLT(key []byte) bool {
	if len(key) == 0 {
		return c.Last()
	}
	c.buf = keyindex.Key(c.buf[:0], key)
	return c.Cursor.SeekLT(c.buf)
}
