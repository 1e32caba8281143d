package keyspace

import (
	"context"
	"errors"
	"iter"
	"slices"

	"github.com/ringfort/ringfort/client"
	"github.com/ringfort/ringfort/cmd/kvctl/internal/output"
)

// NeedsNewerNodes reports whether a scan has failed because a node cannot show one moment in slot order.
func NeedsNewerNodes(err error) bool { return errors.Is(err, client.ErrFormat) }

// WarnOfOlderNodes says that a command falls back to a piecewise scan.
func WarnOfOlderNodes(out *output.Printer) {
	out.Note("warning: reading the keys at different moments, as with --piecewise, because some nodes are not upgraded yet")
}

// WithOlderNodes returns a Scanner that scans from, or else current piecewise if the nodes are too old.
// kvctl is upgraded before the nodes, and its commands must keep working meanwhile.
func WithOlderNodes(out *output.Printer, from, current Scanner) Scanner {
	return &fallback{out: out, from: from, current: current}
}

type fallback struct {
	out     *output.Printer
	from    Scanner // nil once the nodes have refused it
	current Scanner
}

// Scan implements Scanner.
func (f *fallback) Scan(ctx context.Context, keys client.Keys, opts ...client.ScanOption) iter.Seq2[client.Item, error] {
	return func(yield func(client.Item, error) bool) {
		if f.from == nil || f.refuses(f.from.Scan(ctx, keys, opts...), yield) {
			f.current.Scan(ctx, keys, append(slices.Clip(opts), client.Piecewise())...)(yield)
		}
	}
}

// refuses passes the items on, unless the nodes refuse the scan before the first one.
func (f *fallback) refuses(items iter.Seq2[client.Item, error], yield func(client.Item, error) bool) bool {
	first := true
	for item, err := range items {
		if first && NeedsNewerNodes(err) {
			WarnOfOlderNodes(f.out)
			f.from = nil
			return true
		}
		first = false
		if !yield(item, err) {
			break
		}
	}
	return false
}
