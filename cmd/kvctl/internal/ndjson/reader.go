package ndjson

import (
	"bufio"
	"bytes"
	"context"
	"errors"
	"io"

	"github.com/ringfort/ringfort/shardmap"
)

// MaxRecord bounds the text of one record, in bytes. It leaves room for the largest
// value or element that a cluster takes, with every byte escaped.
const MaxRecord = 96 << 20

// Reader reads records, in whatever form they come. Blank lines are passed over.
type Reader struct {
	// Notice, if set, is told what a person should know of the input.
	Notice func(string)

	opts  Options
	in    *input
	pages pageOrder
	placement
	consul consulOrigin
	form   interface{ next() (*Record, error) } // nil until the first line has come
}

// NewReader returns a reader of r's records. The text is in UTF-8, as textfile gives it.
func NewReader(r io.Reader) *Reader { return &Reader{in: newInput(r)} }

// Next returns the next record, or io.EOF after the last. After a *LineError the next
// call goes on behind what cannot be used, and after an *IncompleteError with what
// follows. Only with Options.SkipBad does it look for the end of a record or line beyond MaxRecord.
func (r *Reader) Next() (*Record, error) {
	r.in.givesUp = !r.opts.SkipBad
	if r.form == nil {
		r.in.decoded = r.opts.Decoded
		form, err := formOf(r.in, r.opts.Escapes, r.notice)
		if err != nil {
			return nil, err
		}
		if o, is := form.(*objects); is {
			o.emptyValues = r.opts.AllowEmptyValues
		}
		r.form = form
	}
	r.in.size = 0
	record, err := r.form.next()
	for r.allows(err) {
		r.notice(err.Error())
		record, err = r.form.next()
	}
	if err == io.EOF {
		if err = r.pages.end(); r.allows(err) {
			r.notice(err.Error())
			err = io.EOF
		}
	}
	if err != nil {
		return nil, err
	}
	record.Size = r.in.size
	if err := r.consul.check(record); err != nil {
		return nil, err
	}
	if r.opts.ResumeTTLs {
		if err := record.resumeTTL(); err != nil {
			return nil, err
		}
	}
	if err := r.place(record, r.opts.Database); err != nil {
		return nil, err
	}
	if err := r.pages.add(record); err != nil {
		return nil, err
	}
	return record, nil
}

// allows reports whether err is about partial input that the caller has agreed to.
func (r *Reader) allows(err error) bool {
	incomplete, is := errors.AsType[*IncompleteError](err)
	return is && incomplete.Partial && r.opts.AllowPartial
}

func (r *Reader) notice(text string) {
	if r.Notice != nil {
		r.Notice(text)
	}
}

// exports is the number of whole exports that were read.
func (r *Reader) exports() int {
	if o, is := r.form.(*objects); is {
		return o.marks.whole
	}
	return 0
}

// CheckWhole reads a file to its end, and says what of it is missing: before anything
// is written, where a file can be read twice. An export that begins with its first line
// and an etcd dump are read as Next does, and so is a JSON array, such as a Consul dump, up to
// its first bad record. Other input is only searched for an export that ended early.
//
// Distinct says that the records are in the order of an export, where each key has one.
func CheckWhole(ctx context.Context, r io.Reader, opts Options) (distinct bool, err error) {
	records := NewReader(contextReader{ctx, r})
	records.opts = opts
	distinct = true
	var slot shardmap.Slot
	var key string
	for {
		line := records.in.line
		record, err := records.Next()
		if err == io.EOF {
			opts.Sections.finish(records, distinct)
			return distinct, nil
		}
		if err != nil && (records.in.gaveUp() || !errors.As(err, new(*LineError))) {
			return false, err
		}
		o, is := records.form.(*objects)
		inArray := is && o.array > 0 && (err == nil || errors.Is(err, errCut) || errors.Is(err, errFlags))
		if !is || !o.marks.seen && !o.sawEtcd && !inArray {
			return false, records.checkEnd()
		}
		if err != nil {
			return false, err
		}
		next := shardmap.SlotOf([]byte(record.Key))
		distinct = distinct && (next > slot || next == slot && record.Key > key || record.Page != nil && !record.Page.Replace)
		slot, key = next, record.Key
		opts.Sections.add(o, record, slot, line)
	}
}

// checkEnd looks for the last line of an export that ended early.
func (r *Reader) checkEnd() error {
	in := r.in
	begin := []byte(`{"` + endedEarly + `"`)
	for atStart := true; ; {
		part, err := in.from.ReadSlice('\n')
		if atStart && bytes.HasPrefix(part, begin) {
			if err := new(marks).endEarly(in.line, bytes.Clone(part)); !r.allows(err) {
				return err
			}
		}
		if atStart = err == nil; atStart {
			in.line++
		}
		switch {
		case err == io.EOF:
			return nil
		case err != nil && err != bufio.ErrBufferFull:
			return err
		}
	}
}

// contextReader reads no more once the context has ended.
type contextReader struct {
	ctx  context.Context
	from io.Reader
}

func (r contextReader) Read(p []byte) (int, error) {
	if r.ctx.Err() != nil {
		return 0, context.Cause(r.ctx)
	}
	return r.from.Read(p)
}
