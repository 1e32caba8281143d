package textinput

import (
	"context"
	"io"
	"os"

	"github.com/ringfort/ringfort/internal/platform"
)

// Interruptible reads from a terminal or a pipe until ctx ends: a read that
// blocks would sit out the first interrupt.
func Interruptible(ctx context.Context, from io.Reader) io.Reader {
	return &contextReader{ctx: ctx, from: from}
}

type contextReader struct {
	ctx  context.Context
	from io.Reader
	// ended keeps the end of the input: a terminal reports it only once for each Ctrl-D.
	ended bool
}

// Read implements io.Reader. The end of ctx is its cause.
func (r *contextReader) Read(p []byte) (int, error) {
	if r.ended {
		return 0, io.EOF
	}
	n, err := r.read(p)
	r.ended = err == io.EOF
	return n, err
}

func (r *contextReader) read(p []byte) (int, error) {
	if r.ctx.Err() != nil {
		return 0, context.Cause(r.ctx)
	}
	if file, isFile := r.from.(*os.File); isFile {
		return platform.Read(r.ctx, file, p)
	}
	return r.from.Read(p)
}
