package advice

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"strings"

	"github.com/ringfort/ringfort/client"
	"github.com/ringfort/ringfort/cmd/kvctl/internal/exit"
	"github.com/ringfort/ringfort/cmd/kvctl/internal/output"
	"github.com/ringfort/ringfort/internal/kverr"
)

// Report prints the error of a command, and returns the exit code.
func (a Advisor) Report(ctx context.Context, stderr io.Writer, asJSON bool, err error) int {
	if code, ok := errors.AsType[exit.ChildCode](err); ok {
		return int(code)
	}
	code := exit.Code(ctx, err)
	switch {
	case code == exit.Interrupted && !errors.Is(err, exit.ErrInterrupted):
		a.complain(ctx, stderr, asJSON, errors.Join(exit.ErrInterrupted, err))
	case err != nil:
		a.complain(ctx, stderr, asJSON, err)
	}
	return code
}

// complain prints an error and what to do about it.
func (a Advisor) complain(ctx context.Context, stderr io.Writer, asJSON bool, err error) {
	if asJSON {
		a.complainJSON(stderr, err, exit.Code(ctx, err))
		return
	}
	a.complainText(stderr, err)
}

// complainText prints an error for people. Further lines of it, for instance of
// several faults, stand below the first.
func (a Advisor) complainText(stderr io.Writer, err error) {
	fmt.Fprintf(stderr, "error: %s\n", strings.ReplaceAll(exit.Message(err), "\n", "\n       "))
	if hint := a.Hint(err); hint != "" {
		fmt.Fprintf(stderr, "hint: %s\n", hint)
	}
}

// complainJSON prints an error as one line.
func (a Advisor) complainJSON(stderr io.Writer, err error, code int) {
	o := output.Object{{"kind", exit.Kind(err, code)}, {"message", exit.Message(err)}}
	inDoubt := errors.Is(err, client.ErrInDoubt) || errors.Is(err, kverr.OutcomeUnknown)
	shard, node := uint64(0), ""
	if remote := (*kverr.Error)(nil); errors.As(err, &remote) {
		shard, node = remote.Shard, remote.Node
	}
	if told := (*client.Error)(nil); errors.As(err, &told) {
		if told.Key != "" {
			o = append(o, output.Coding{}.Field("key", told.Key))
		}
		if told.Kind == client.ErrConditionFailed {
			o = append(o, output.Member{"exists", told.Exists}, output.Member{"version", told.Version})
		}
		shard, node = told.Shard, told.Node
	}
	if partial, is := errors.AsType[*output.PartialError](err); is {
		o = append(o, partial.Member())
	}
	if shard != 0 {
		o = append(o, output.Member{"shard", shard})
	}
	if node != "" {
		o = append(o, output.Member{"node", node})
	}
	o = append(o, output.Member{"in_doubt", inDoubt})
	if hint := a.Hint(err); hint != "" {
		o = append(o, output.Member{"hint", hint})
	}
	encoder := json.NewEncoder(stderr)
	encoder.SetEscapeHTML(false)
	_ = encoder.Encode(append(o, output.Member{"exit_code", code})) // there is nobody else to tell
}
