package protocol

import (
	"bufio"
	"io"
	"strconv"
)

// Writer buffers and encodes replies. After a failed write it discards them, and Flush returns the
// error.
type Writer struct {
	// RESP3 selects the protocol version.
	RESP3 bool
	out   *bufio.Writer
}

// NewWriter returns a writer of RESP2.
func NewWriter(w io.Writer) *Writer { return &Writer{out: bufio.NewWriterSize(w, bufferBytes)} }

// Flush sends what is buffered.
func (w *Writer) Flush() error { return w.out.Flush() }

// Err returns the error of an earlier write.
func (w *Writer) Err() error {
	_, err := w.out.Write(nil)
	return err
}

// Write encodes one reply.
func (w *Writer) Write(v Value) {
	switch v.Kind {
	case KindNull:
		w.null('$')
	case KindNullArray:
		w.null('*')
	case KindStatus:
		w.line('+', v.Text)
	case KindError:
		w.line('-', v.Text)
	case KindInt:
		w.number(':', v.Int)
	case KindBulk, KindVerbatim:
		w.bulk(v)
	case KindDouble:
		w.double(v)
	default:
		w.aggregate(v)
	}
}

func (w *Writer) raw(b []byte) { _, _ = w.out.Write(b) } // the error is kept for Flush

func (w *Writer) text(s string) { _, _ = w.out.WriteString(s) }

func (w *Writer) number(prefix byte, n int64) {
	w.raw(append(strconv.AppendInt(append(w.out.AvailableBuffer(), prefix), n, 10), "\r\n"...))
}

func (w *Writer) null(prefix byte) {
	if w.RESP3 {
		w.text("_\r\n")
		return
	}
	w.number(prefix, -1)
}

// line replaces line breaks, so that quoted input cannot forge a reply.
func (w *Writer) line(prefix byte, text []byte) {
	b := append(w.out.AvailableBuffer(), prefix)
	for _, c := range text {
		if c == '\r' || c == '\n' {
			c = ' '
		}
		b = append(b, c)
	}
	w.raw(append(b, "\r\n"...))
}

func (w *Writer) bulk(v Value) {
	if format := "txt:"; v.Kind == KindVerbatim && w.RESP3 {
		w.number('=', int64(len(format)+len(v.Text)))
		w.text(format)
	} else {
		w.number('$', int64(len(v.Text)))
	}
	w.raw(v.Text)
	w.text("\r\n")
}

func (w *Writer) double(v Value) {
	if w.RESP3 {
		w.line(',', v.Text)
	} else {
		w.bulk(v)
	}
}

func (w *Writer) aggregate(v Value) {
	switch n := int64(v.Len()); {
	case w.RESP3 && v.Kind == KindPairs, !w.RESP3 && v.Kind == KindNestedMap, v.Kind == KindNestedPairs:
		w.number('*', n/2)
		for range n / 2 {
			w.number('*', 2)
			w.Write(v.shift())
			w.Write(v.shift())
		}
		return
	case w.RESP3 && v.Kind == KindMap, v.Kind == KindNestedMap:
		w.number('%', n/2)
	case w.RESP3 && v.Kind == KindSet:
		w.number('~', n)
	case w.RESP3 && v.Kind == KindPush:
		w.number('>', n)
	default:
		w.number('*', n)
	}
	for range v.Len() {
		w.Write(v.shift())
	}
}
