package protocol

import (
	"bytes"
	"fmt"
	"io"

	"github.com/ringfort/ringfort/internal/text/redisnum"
)

const (
	// bufferBytes is the size of a connection's buffers while its requests and replies are small.
	bufferBytes = 8 << 10
	// maxInlineBytes bounds a request that is typed as one line.
	maxInlineBytes = 64 << 10
	// maxHeaderBytes bounds a line that announces a length.
	maxHeaderBytes = 32
)

// Error is a violation of the protocol or of a limit. The stream cannot be read any further.
type Error struct {
	Reason      string
	TooLarge    bool // the request is well-formed so far
	TooManyArgs bool // that is why it is too large
}

func (e *Error) Error() string { return "Protocol error: " + e.Reason }

func violation(format string, args ...any) error { return &Error{Reason: fmt.Sprintf(format, args...)} }

func tooLarge(format string, limit int) error {
	return &Error{Reason: fmt.Sprintf(format, limit), TooLarge: true}
}

// Limits bound one request.
type Limits struct {
	Args  int
	Bytes int
	// RaisedArgs, if set, is asked for a higher limit when a request exceeds Args.
	RaisedArgs func() int
}

func (l Limits) checkArgs(count int64) error {
	limit := l.Args
	if count > int64(limit) && l.RaisedArgs != nil {
		limit = max(limit, l.RaisedArgs())
	}
	if count <= int64(limit) {
		return nil
	}
	return &Error{Reason: fmt.Sprintf("invalid multibulk length; a request may have at most %d arguments", limit), TooLarge: true, TooManyArgs: true}
}

// Memory accounts for a buffer that has outgrown its usual size.
type Memory interface {
	// Check returns an error if so many bytes in all can never be reserved.
	Check(bytes int) error
	Reserve(bytes int) error
	Release()
}

// Reader parses requests. Next never blocks, and continues where it left off, so a request costs the
// same however it is divided into packets.
type Reader struct {
	// Limits may be changed between requests.
	Limits Limits

	source io.Reader
	memory Memory
	buf    []byte // what was read
	start  int    // where the current request begins in buf

	parsed  int // bytes of the current request that have been examined
	missing int // its arguments that are still to come; 0 before its header
	count   int // all its arguments
}

// NewReader returns a reader that charges large buffers to memory.
func NewReader(source io.Reader, limits Limits, memory Memory) *Reader {
	return &Reader{Limits: limits, source: source, memory: memory, buf: make([]byte, 0, bufferBytes)}
}

// Buffered returns how many bytes have been read and do not belong to a returned request.
func (r *Reader) Buffered() int { return len(r.buf) - r.start }

// CutShort reports whether the last read filled the buffer or ended within a request, once Next has
// returned nil. More input is then likely to have arrived.
func (r *Reader) CutShort() bool { return r.Buffered() > 0 || len(r.buf) == cap(r.buf) }

// Fill reads from the source once.
func (r *Reader) Fill() error {
	if err := r.makeRoom(); err != nil {
		return err
	}
	n, err := r.source.Read(r.buf[len(r.buf):cap(r.buf)])
	if r.buf = r.buf[:len(r.buf)+n]; n > 0 {
		return nil
	}
	return err
}

func (r *Reader) makeRoom() error {
	rest, into := r.buf[r.start:], r.buf[:0]
	switch size := cap(r.buf); {
	case size > bufferBytes && len(rest) < bufferBytes/2:
		into = make([]byte, 0, bufferBytes)
		r.memory.Release()
	case len(r.buf) < size && len(rest) > 0:
		return nil
	case len(rest) > size/2:
		if err := r.memory.Reserve(size); err != nil {
			return err
		}
		into = make([]byte, 0, 2*size)
	}
	r.buf, r.start = append(into, rest...), 0
	return nil
}

// Next returns the arguments of the next request, or nil if Fill must be called first. The arguments
// are a copy and belong to the caller. Empty requests are skipped.
func (r *Reader) Next() (args [][]byte, err error) {
	for len(args) == 0 && r.Buffered() > 0 {
		var complete bool
		if rest := r.buf[r.start:]; rest[0] == '*' {
			args, complete, err = r.array(rest)
		} else {
			args, complete, err = r.inline(rest)
		}
		if err != nil || !complete {
			return nil, err
		}
		r.start, r.parsed = r.start+r.parsed, 0
	}
	if len(args) == 0 {
		return nil, nil
	}
	return args, nil
}

func (r *Reader) array(request []byte) (args [][]byte, complete bool, err error) {
	if r.missing == 0 {
		count, size, valid := header(request)
		switch {
		case !valid:
			return nil, false, violation("invalid multibulk length")
		case size == 0:
			return nil, false, nil
		}
		if err := r.Limits.checkArgs(count); err != nil {
			return nil, false, err
		}
		r.parsed, r.count, r.missing = size, int(max(count, 0)), int(max(count, 0))
	}
	for ; r.missing > 0; r.missing-- {
		size, err := r.bulk(request[r.parsed:])
		if size == 0 {
			return nil, false, err
		}
		r.parsed += size
	}
	return split(bytes.Clone(request[:r.parsed]), r.count), true, nil
}

// bulk returns the encoded size of the argument at the start of rest, or 0 if it is incomplete.
func (r *Reader) bulk(rest []byte) (int, error) {
	if len(rest) == 0 {
		return 0, nil
	}
	if rest[0] != '$' {
		return 0, violation("expected '$', got '%c'", rest[0])
	}
	length, size, valid := header(rest)
	switch {
	case !valid || length < 0:
		return 0, violation("invalid bulk length")
	case size == 0:
		return 0, nil
	case length > int64(r.Limits.Bytes-r.parsed):
		return 0, tooLarge("invalid bulk length; a request may have at most %d bytes", r.Limits.Bytes)
	}
	end := size + int(length)
	switch {
	case len(rest) < end+2:
		return 0, r.checkRoom(r.parsed + end + 2)
	case rest[end] != '\r' || rest[end+1] != '\n':
		return 0, violation("an argument is longer than its announced length")
	}
	return end + 2, nil
}

// checkRoom refuses a request for which the buffer would have to grow further than it can.
func (r *Reader) checkRoom(bytes int) error {
	size := cap(r.buf)
	for size < bytes {
		size *= 2
	}
	return r.memory.Check(size - bufferBytes)
}

// header parses a line such as "*3\r\n". Its size is 0 while the line is incomplete.
func header(b []byte) (n int64, size int, valid bool) {
	end := bytes.IndexByte(b[:min(len(b), maxHeaderBytes)], '\n')
	if end < 0 {
		return 0, 0, len(b) < maxHeaderBytes
	}
	if end < 2 || b[end-1] != '\r' {
		return 0, 0, false
	}
	n, valid = ParseInt(b[1 : end-1])
	return n, end + 1, valid
}

// split returns the arguments of a request that has been checked.
func split(request []byte, count int) [][]byte {
	args := make([][]byte, count)
	_, at, _ := header(request)
	for i := range args {
		length, size, _ := header(request[at:])
		end := at + size + int(length)
		args[i], at = request[at+size:end:end], end+2
	}
	return args
}

func (r *Reader) inline(request []byte) (args [][]byte, complete bool, err error) {
	limit := min(maxInlineBytes, r.Limits.Bytes)
	request = request[:min(len(request), limit)]
	end := bytes.IndexByte(request[r.parsed:], '\n')
	if end < 0 {
		if r.parsed = len(request); r.parsed == limit {
			return nil, false, violation("too big inline request")
		}
		return nil, false, nil
	}
	r.parsed += end + 1
	if args, err = splitWords(request[:r.parsed]); len(args) > r.Limits.Args {
		err = violation("a request may have at most %d arguments", r.Limits.Args)
	}
	return args, true, err
}

// ParseInt parses an integer as Redis does: decimal, without a plus sign, spaces or leading zeros.
func ParseInt(b []byte) (int64, bool) { return redisnum.ParseInt(b) }
