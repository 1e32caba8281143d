package rangeread

import (
	"context"
	"iter"
	"time"

	kvv1 "github.com/ringfort/ringfort/api/kv/v1"
	"github.com/ringfort/ringfort/client"
	"github.com/ringfort/ringfort/internal/kverr"
	"github.com/ringfort/ringfort/node/data/executor"
)

// Reader is the executor, or one of its snapshots.
type Reader interface {
	Scan(context.Context, client.Keys, ...client.ScanOption) iter.Seq2[client.Item, error]
	List(ctx context.Context, prefix, separator string, opts ...client.ScanOption) iter.Seq2[client.Entry, error]
	Count(context.Context, client.Keys, ...client.ScanOption) (uint64, error)
}

// ReaderOf returns the reader of a snapshot, or of the current data if the token is empty.
func ReaderOf(e *executor.Executor, snapshot string) Reader {
	if snapshot != "" {
		return e.Snapshot(snapshot)
	}
	return e
}

// Consistency is what a read must reflect. The zero value asks for one moment.
type Consistency struct {
	Level  kvv1.ReadLevel
	MaxAge time.Duration
	// Piecewise lets the keys be read at different moments. The weaker levels imply it.
	Piecewise bool
	// Consistent only states the default. It refuses whatever would give less.
	Consistent bool
}

func (c Consistency) isPiecewise() bool {
	return c.Piecewise || c.Level != kvv1.ReadLevel_READ_LEVEL_LINEARIZABLE
}

// Check refuses a request that contradicts itself.
func (c Consistency) Check() error {
	if c.Consistent && c.isPiecewise() {
		return kverr.New(kverr.Invalid, "consistent cannot be combined with piecewise or a weaker consistency level; omit one of them")
	}
	return nil
}

// Options returns the level of a scan that must not be older than first, which may be zero. The client
// library cannot make a token from a version, so a session gets a piecewise linearizable scan.
func (c Consistency) Options(first client.Token) []client.ScanOption {
	switch {
	case !c.isPiecewise():
		return nil
	case c.Level == kvv1.ReadLevel_READ_LEVEL_BOUNDED_STALE:
		return []client.ScanOption{client.BoundedStale(c.MaxAge)}
	case c.Level != kvv1.ReadLevel_READ_LEVEL_ANY:
		return []client.ScanOption{client.Piecewise()}
	case first.IsZero():
		return []client.ScanOption{client.Any()}
	}
	return []client.ScanOption{client.AtLeast(first)}
}

func (c Consistency) mayBeStale() bool {
	return c.Level == kvv1.ReadLevel_READ_LEVEL_BOUNDED_STALE || c.Level == kvv1.ReadLevel_READ_LEVEL_ANY
}

// Scan asks for one page.
type Scan struct {
	Keys client.Keys
	// Separator makes the scan a listing of the children of Prefix.
	Prefix, Separator string
	Cursor            Cursor
	Limit             int // of the page's items; at least 1
	Reverse           bool
	KeysOnly          bool
	AnyType           bool
	Snapshot          string // a token, or empty
	Consistency
}

// isConsistent reports whether the page shows the moment of its listing. A snapshot brings its own moment.
func (s Scan) isConsistent() bool { return !s.isPiecewise() && s.Snapshot == "" }

// leftMoment reports whether an earlier page was piecewise. Its cursor then has no moment to continue.
func (s Scan) leftMoment() bool {
	return !s.Cursor.IsZero() && !s.Cursor.consistent && s.Snapshot == ""
}

// checkCursor refuses a page that would show another moment than the earlier pages (RG2, RG8).
func (s Scan) checkCursor() error {
	switch at := s.Cursor; {
	case at.IsZero():
		return nil
	case at.snapshot != s.snapshotSum() && s.Snapshot == "":
		return kverr.New(kverr.Invalid, "the cursor belongs to a scan of a snapshot; repeat the parameter snapshot with it")
	case at.snapshot != s.snapshotSum():
		return kverr.New(kverr.Invalid, "the cursor does not belong to a scan of this snapshot; start again without the cursor")
	case s.Consistent && s.leftMoment():
		return kverr.New(kverr.Invalid, "the cursor belongs to a piecewise scan; for one moment, start again without the cursor")
	}
	return nil
}

// snapshotSum stands for the snapshot in a cursor. It is empty without one.
func (s Scan) snapshotSum() string {
	if s.Snapshot == "" {
		return ""
	}
	return checksum(s.Snapshot)
}

func (s Scan) options(report *client.ScanReport) []client.ScanOption {
	// One more than the limit shows whether a page follows.
	opts := append(s.Options(s.Cursor.first), client.Limit(s.Limit+1), client.StartAfter(s.Cursor.after), client.WithReport(report))
	if s.KeysOnly {
		opts = append(opts, client.KeysOnly())
	}
	if s.AnyType {
		opts = append(opts, client.AnyType())
	}
	if s.Reverse {
		opts = append(opts, client.Reverse())
	}
	if s.isConsistent() {
		opts = append(opts, client.At(s.Cursor.first))
	}
	return opts
}

// entries runs a listing, or a scan whose items it presents as entries.
func (s Scan) entries(ctx context.Context, e *executor.Executor, report *client.ScanReport) iter.Seq2[client.Entry, error] {
	reader := ReaderOf(e, s.Snapshot)
	if s.Separator != "" {
		return reader.List(ctx, s.Prefix, s.Separator, s.options(report)...)
	}
	return func(yield func(client.Entry, error) bool) {
		for item, err := range reader.Scan(ctx, s.Keys, s.options(report)...) {
			if !yield(client.Entry{Item: item}, err) {
				return
			}
		}
	}
}

// Select returns the keys that have a prefix and lie in [from, to). Empty arguments select everything.
func Select(prefix, from, to string) client.Keys {
	if prefix == "" {
		return client.Range(from, to)
	}
	return client.Prefix(prefix).Within(from, to)
}
