package textinput

import (
	"context"
	"io"
	"os"

	"github.com/ringfort/ringfort/internal/platform"
)

// Interruptible reads from a terminal or a pipe until ctx ends: a read that
// blocks would sit out the first interrupt.
func Interruptible(ctx context.Context, from io.Reader) io.Reader { return contextReader{ctx, from} }

type contextReader struct {
	ctx  context.Context
	from io.Reader
}

// Read implements io.Reader. The end of ctx is its cause.
func (r contextReader) Read(p []byte) (int, error) {
	if r.ctx.Err() != nil {
		return 0, context.Cause(r.ctx)
	}
	if file, isFile := r.from.(*os.File); isFile {
		return platform.Read(r.ctx, file, p)
	}
	return r.from.Read(p)
}
