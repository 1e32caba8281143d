package rangeread

import (
	"context"
	"errors"
	"fmt"

	kvv1 "github.com/ringfort/ringfort/api/kv/v1"
	"github.com/ringfort/ringfort/client"
	"github.com/ringfort/ringfort/internal/clienthooks"
	"github.com/ringfort/ringfort/internal/clientmem"
	"github.com/ringfort/ringfort/node/auth/access"
	"github.com/ringfort/ringfort/node/data/executor"
	"github.com/ringfort/ringfort/node/limits/userlimit"
)

const (
	// MaxPageItems is the highest limit of a page.
	MaxPageItems = 1000
	// pageBytes is the size of the encoded items at which a page ends. Its last item may exceed it.
	pageBytes = 1 << 20
)

// Format is how a port encodes the items of a page.
type Format[T any] struct {
	// Encode returns an item and its size.
	Encode func(client.Entry) (T, int)
	// MaxBytes, unless it is 0, ends a page before the item that would take it past this size. The first
	// item may be larger.
	MaxBytes int
}

// Page is a part of a scan.
type Page[T any] struct {
	Items []T
	Bytes int
	Next  Cursor // zero on the last page
	// Start is the text of Position if this is the first page. A watch from there misses nothing (RR2).
	Start    string
	Position client.Token
}

// ReadPage collects a whole page before any of it is sent, so that a slow client holds no scan. It charges
// the items to memory, which the caller releases (RR4).
func ReadPage[T any](ctx context.Context, e *executor.Executor, s Scan, format Format[T], memory *clientmem.Account) (Page[T], error) {
	if err := s.checkCursor(); err != nil {
		return Page[T]{}, err
	}
	s.Piecewise = s.Piecewise || s.leftMoment()
	p, last, err := collect(ctx, e, s, format, memory)
	if err == nil && s.Level == kvv1.ReadLevel_READ_LEVEL_BOUNDED_STALE && !s.Cursor.admits(p.Position) {
		// A scan cannot ask for both an age and a version, but a linearizable one satisfies both.
		memory.Release()
		s.Consistency = Consistency{Piecewise: true}
		p, last, err = collect(ctx, e, s, format, memory)
	}
	if err != nil {
		return Page[T]{}, s.advise(err)
	}
	next := Cursor{after: last, first: s.Cursor.first, consistent: s.isConsistent(), snapshot: s.snapshotSum()}
	if s.Cursor.IsZero() {
		p.Start = clienthooks.PlainPosition(p.Position)
		if next.consistent || s.mayBeStale() {
			next.first = p.Position
		}
	}
	if next.consistent {
		next.expiredBy = clienthooks.ExpiredBy(next.first)
	}
	if last != "" {
		p.Next = next
	}
	return p, nil
}

// advise says how a listing that has lost its moment can continue, in the words that both ports use.
func (s Scan) advise(err error) error {
	if !s.isConsistent() || !errors.Is(err, client.ErrChanged) && !errors.Is(err, client.ErrCompacted) {
		return err
	}
	return fmt.Errorf("%w; discard the earlier pages and repeat the request without the cursor, "+
		"or add piecewise=true to continue on the current data", err)
}

// collect returns the items of a page, and its last key if another page follows.
func collect[T any](ctx context.Context, e *executor.Executor, s Scan, format Format[T], memory *clientmem.Account) (p Page[T], last string, _ error) {
	var report client.ScanReport
	defer ChargeHistory(ctx, &report)
	more := false
	for entry, err := range s.entries(ctx, e, &report) {
		if err != nil {
			return p, "", err
		}
		if more = len(p.Items) == s.Limit || p.Bytes >= pageBytes; more {
			break
		}
		item, size := format.Encode(entry)
		if more = format.MaxBytes > 0 && len(p.Items) > 0 && p.Bytes+size > format.MaxBytes; more {
			break
		}
		refusal := memory.Reserve(size)
		if refusal != nil && len(p.Items) == 0 {
			return p, "", refusal
		}
		if more = refusal != nil; more { // the page is just shorter
			break
		}
		p.Items = append(p.Items, item)
		p.Bytes += size
		last = entry.Key
	}
	p.Position = report.Token()
	if !more {
		last = ""
	}
	return p, last, nil
}

// ChargeHistory charges the caller for the history that the checks of a scan have read, even if it failed.
func ChargeHistory(ctx context.Context, report *client.ScanReport) {
	access.From(ctx).Usage.Charge(userlimit.Cost{Bytes: int(report.HistoryBytes)})
}
