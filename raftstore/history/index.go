package history

import (
	"fmt"
	"math"
	"slices"

	"github.com/ringfort/ringfort/raftstore/history/changes"
	"github.com/ringfort/ringfort/raftstore/state"
)

// blockBytes is the size before compression from which a block ends before the next frame. It bounds the
// memory of a read.
const blockBytes = 256 << 10

// index describes the valid frames at the start of a file.
type index struct {
	Span
	blocks   []block
	prefixes []prefix
}

// block is where a block ends.
type block struct {
	end  int64
	upTo uint64
}

// before returns where block i begins.
func (x *index) before(i int) block {
	if i == 0 {
		return block{upTo: x.After}
	}
	return x.blocks[i-1]
}

func (x *index) end() int64 { return x.before(len(x.blocks)).end }

// indexer builds an index. It is given the changes of each frame, and then the frame.
type indexer struct {
	index
	keys    summary
	current int    // the block of the next frame
	filled  int    // what that block has so far, before compression
	stripe  stripe // of that block
}

func newIndexer(first Span) indexer {
	return indexer{index: index{Span: first.start()}, keys: newSummary(maxPrefixBytes)}
}

func (x *indexer) addChange(c *state.Change) {
	key := c.Key
	if c.Kind == state.ChangeFlush { // it may concern any reader
		key = nil
	}
	x.keys.add(key, x.stripe.bit())
}

func (x *indexer) addFrame(bytes, plainBytes int, upTo uint64) {
	end := x.end() + int64(bytes)
	x.blocks, x.UpTo = append(x.blocks[:x.current], block{end, upTo}), upTo
	x.filled += plainBytes
	if x.filled >= blockBytes {
		x.current++
		x.filled = 0
		x.stripe.pass(end)
	}
}

func (x *indexer) snapshot() index {
	return index{x.Span, slices.Clone(x.blocks), slices.Clone(x.keys.prefixes)}
}

// scan indexes the contents of a file up to the first frame that is not valid.
func scan(contents []byte) index {
	first, _, err := cutFrame(contents)
	if err != nil {
		return index{}
	}
	x := newIndexer(first.Span)
	for {
		f, rest, err := decodeFrame(contents, x.Span, x.addChange)
		if err != nil {
			return x.snapshot()
		}
		x.addFrame(len(contents)-len(rest), f.plainBytes(), f.UpTo)
		contents = rest
	}
}

// encode includes the number of the file, so that the index cannot be mistaken for another's.
func (x *index) encode(number uint64) []byte {
	b := changes.AppendNumbers(beginFrame(nil), number, uint64(len(x.blocks)))
	for _, block := range x.blocks {
		b = changes.AppendNumbers(b, uint64(block.end), block.upTo)
	}
	for _, p := range x.prefixes {
		b = changes.AppendNumbers(changes.AppendBytes(b, []byte(p.text)), uint64(p.blocks))
	}
	return finishFrame(b, plainFormat, x.Span)
}

func decodeIndex(b []byte, number uint64) (index, error) {
	f, _, err := cutFrame(b)
	if err != nil {
		return index{}, err
	}
	x, d := index{Span: f.Span}, changes.NewDecoder(f.payload)
	d.Require(d.Number() == number)
	last := x.before(0)
	for n := d.Number(); n > 0 && !d.Failed(); n-- {
		next := block{int64(d.UpTo(math.MaxInt64)), d.Number()}
		d.Require(next.end > last.end && next.upTo > last.upTo)
		x.blocks, last = append(x.blocks, next), next
	}
	for d.More() {
		x.prefixes = append(x.prefixes, prefix{string(d.Bytes()), blockSet(d.Number())})
	}
	if !d.Require(last.upTo == x.UpTo) {
		return index{}, fmt.Errorf("%w: an index is malformed", errDamaged)
	}
	return x, nil
}
