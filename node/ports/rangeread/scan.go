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

// Consistency is what a read must reflect.
type Consistency struct {
	Level  kvv1.ReadLevel
	MaxAge time.Duration
}

// Options returns the level of a scan that must not be older than first, which may be zero. The client
// library cannot make a token from a version, so a session gets a linearizable scan.
func (c Consistency) Options(first client.Token) []client.ScanOption {
	switch {
	case c.Level == kvv1.ReadLevel_READ_LEVEL_BOUNDED_STALE:
		return []client.ScanOption{client.BoundedStale(c.MaxAge)}
	case c.Level != kvv1.ReadLevel_READ_LEVEL_ANY:
		return nil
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
	// Consistent makes all pages show one moment. A cursor keeps that choice, so only the first page needs it.
	Consistent bool
	Snapshot   string // a token, or empty
	Consistency
}

func (s Scan) isConsistent() bool { return s.Consistent || s.Cursor.consistent }

// checkCursor refuses a page that would show another moment than the earlier pages (RG2, RG8).
func (s Scan) checkCursor() error {
	switch at := s.Cursor; {
	case at.IsZero():
		return nil
	case at.snapshot != s.snapshotSum() && s.Snapshot == "":
		return kverr.New(kverr.Invalid, "the cursor belongs to a scan of a snapshot; repeat the parameter snapshot with it")
	case at.snapshot != s.snapshotSum():
		return kverr.New(kverr.Invalid, "the cursor does not belong to a scan of this snapshot; start again without the cursor")
	case s.Consistent && !at.consistent:
		return kverr.New(kverr.Invalid, "the cursor belongs to a scan with consistent=false; to change that, start again without the cursor")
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
