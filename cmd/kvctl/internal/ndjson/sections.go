package ndjson

import (
	"fmt"
	"io"
	"slices"
	"sync/atomic"
	"time"

	"github.com/ringfort/ringfort/shardmap"
)

// sectionSlots is the number of slots in a section.
const sectionSlots = 64

// Sections is a table of contents of an export file. An export is ordered by slot, so reading it from the
// start would keep one shard busy at a time. CheckWhole fills the table, and Load then reads at one position
// for each shard. All lines of a key are in one section, so they stay in order (I1).
type Sections struct {
	File io.ReaderAt
	Size int64

	all       []section
	end       int64 // of the last record
	irregular bool  // the file has something other than the lines of one export
	usable    bool
	time      time.Time // in the first line, which only the first section has
}

type section struct {
	slot          shardmap.Slot // of the first record
	offset        int64
	line, records int
}

// add notes a record that o has read, starting in the given line. s may be nil.
func (s *Sections) add(o *objects, r *Record, slot shardmap.Slot, line int) {
	if s == nil {
		return
	}
	last := len(s.all) - 1
	if last < 0 || slot/sectionSlots > s.all[last].slot/sectionSlots {
		s.all, last = append(s.all, section{slot: slot, offset: s.end, line: line}), last+1
	}
	s.all[last].records++
	s.end += int64(r.Size)
	s.time = o.marks.time
	s.irregular = s.irregular || o.marks.begun != 1 || o.marks.whole > 0 || o.array > 0
}

// finish follows the end of the file. The sizes differ if the text was converted, and then so do the offsets.
func (s *Sections) finish(r *Reader, distinct bool) {
	if s != nil {
		s.usable = distinct && !s.irregular && !r.opts.AllowPartial && s.end+int64(r.in.size) == s.Size && r.exports() == 1
	}
}

// Usable reports whether the file is read at several positions. s may be nil.
func (s *Sections) Usable() bool { return s != nil && s.usable }

// interleave starts a reader for the sections of each of opts.Shards.
func (s *Sections) interleave(opts Options, endLine *atomic.Int64) *interleaved {
	all, previous := &interleaved{endLine: endLine}, 0
	for i, section := range s.all {
		shard := slices.IndexFunc(opts.Shards, func(slots shardmap.Arc) bool { return slots.Contains(section.slot) })
		if i == 0 || shard != previous {
			r := NewReader(io.NewSectionReader(s.File, section.offset, s.Size-section.offset))
			r.opts, r.in.line, r.form = opts, section.line, &objects{input: r.in, marks: marks{time: s.time}}
			all.parts, previous = append(all.parts, part{reader: r}), shard
		}
		all.parts[len(all.parts)-1].left += section.records
	}
	return all
}

// interleaved takes records from the parts of an export in turn.
type interleaved struct {
	parts   []part
	turn    int
	endLine *atomic.Int64 // unless it is 0, only earlier lines are read
}

type part struct {
	reader *Reader
	left   int // records
}

// Next implements recordReader.
func (in *interleaved) Next() (*Record, error) {
	if end := int(in.endLine.Load()); end > 0 {
		in.parts = slices.DeleteFunc(in.parts, func(p part) bool { return p.reader.in.line >= end })
	}
	if len(in.parts) == 0 {
		return nil, io.EOF
	}
	in.turn = (in.turn + 1) % len(in.parts)
	p := &in.parts[in.turn]
	record, err := p.reader.Next()
	if err == io.EOF {
		err = &IncompleteError{Line: p.reader.in.line, Err: fmt.Errorf("the file was truncated during the import: at least %d records are missing", p.left)}
	}
	if record != nil {
		record.exported = true // only the first part has read the first line
	}
	if p.left--; p.left == 0 {
		in.parts = slices.Delete(in.parts, in.turn, in.turn+1)
	}
	return record, err
}

func (*interleaved) exports() int { return 1 }
