package state

import (
	"cmp"
	"slices"

	"github.com/ringfort/ringfort/shardmap"
)

// pageWriter stores the changes of a request table. It holds new pages until the end of their batch, because
// most are released a few entries later, and then need neither a record nor a tombstone.
//
// A page is encoded when it is set, since its encoding depends on the table at that moment (RS4).
type pageWriter struct {
	from    shardmap.Slot // the shard's first
	held    []heldPage    // by index; the store has none of them
	encoded []byte
	key     []byte // scratch
}

type heldPage struct {
	index      uint64
	start, end int // in encoded
}

// write takes the changes of the table's last entry.
func (pw *pageWriter) write(w Writer, t *table) error {
	for _, index := range t.released {
		if at, held := pw.find(index); held {
			pw.held = slices.Delete(pw.held, at, at+1)
		} else if err := w.Delete(pw.keyOf(index)); err != nil {
			return err
		}
	}
	for _, p := range t.written {
		encoded := pw.encode(p)
		if at, held := pw.find(p.index); held {
			pw.held[at] = encoded
		} else if p.index == t.index {
			pw.held = append(pw.held, encoded)
		} else if err := pw.set(w, encoded); err != nil {
			return err
		}
	}
	if len(pw.encoded) > maxScratch/2 {
		return pw.flush(w)
	}
	return nil
}

// flush writes the pages that are held.
func (pw *pageWriter) flush(w Writer) error {
	for _, p := range pw.held {
		if err := pw.set(w, p); err != nil {
			return err
		}
	}
	pw.held, pw.encoded = pw.held[:0], pw.encoded[:0]
	if cap(pw.encoded) > maxScratch {
		pw.encoded = nil
	}
	return nil
}

func (pw *pageWriter) find(index uint64) (at int, held bool) {
	return slices.BinarySearchFunc(pw.held, index, func(p heldPage, index uint64) int { return cmp.Compare(p.index, index) })
}

func (pw *pageWriter) encode(p *page) heldPage {
	start := len(pw.encoded)
	pw.encoded = p.appendTo(pw.encoded)
	return heldPage{p.index, start, len(pw.encoded)}
}

func (pw *pageWriter) set(w Writer, p heldPage) error {
	return w.Set(pw.keyOf(p.index), pw.encoded[p.start:p.end])
}

func (pw *pageWriter) keyOf(index uint64) []byte {
	pw.key = appendRequestKey(pw.key[:0], pw.from, index)
	return pw.key
}
