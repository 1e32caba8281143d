package ndjson

import (
	"context"
	"errors"
	"fmt"
	"io"
	"time"

	"github.com/ringfort/ringfort/client"
	"github.com/ringfort/ringfort/internal/collection"
	"github.com/ringfort/ringfort/internal/database"
	"github.com/ringfort/ringfort/internal/text/exportline"
	"github.com/ringfort/ringfort/shardmap"
)

// Store is what records are written to and read from. Errors are those of
// package client.
type Store interface {
	// Put writes a value and its expiry. A store that keeps existing keys
	// returns client.ErrConditionFailed for them.
	Put(ctx context.Context, key string, value []byte, expiry exportline.Expiry) error
	Get(ctx context.Context, key string) (value []byte, err error)
	// Patch writes a part of a collection, as backup.CollectionTarget does.
	Patch(ctx context.Context, key string, patch collection.Patch, expiry exportline.Expiry, version uint64) (uint64, error)
	// Page reads a part of a collection, as collection.PageOf returns it.
	Page(ctx context.Context, key string, cursor []byte) (page collection.Patch, next []byte, err error)
}

// Options of Load and Verify.
type Options struct {
	// Database is that of all records, if it is set. Otherwise each may name its own.
	Database *database.Number
	// Concurrency is the number of operations in flight, at least 1.
	Concurrency int
	// MaxBytes bounds the keys and values in flight, at least 1.
	MaxBytes int64
	// Timeout bounds each operation, repetitions inside the client included.
	Timeout time.Duration
	// Rate bounds operations per second; 0 means no bound.
	Rate float64
	// Share makes the operations yield to other clients, if it is set; see bulk.NewPacer.
	Share func() float64
	// Sections, if set, lets an export be read at one position for each of the Shards.
	Sections *Sections
	Shards   []shardmap.Arc
	// Decoded says that the input was converted from another encoding; see textfile.CheckDecoded.
	Decoded bool
	// Escapes is what a backslash means in a table. It is empty if the user has not chosen.
	Escapes Escapes
	// Now returns the time by which keys expire. It is called only for records with an expiration
	// time, from many goroutines.
	Now func() time.Time
	// ResumeTTLs ignores expiration times, so that each TTL counts from the time of the import.
	ResumeTTLs bool
	// SkipBad passes over lines that are no records, and counts them.
	SkipBad bool
	// AllowPartial accepts input that declares itself partial; see IncompleteError.Partial.
	AllowPartial bool
	// AllowEmptyValues accepts an etcd dump in which no key has a value.
	AllowEmptyValues bool
	// Skipped, if set, is told of each line that is passed over, by one goroutine.
	Skipped func(*LineError)
	// Notice, if set, is told what a person should know of the input, by the same.
	Notice func(string)
	// Failed, if set, is told of each record that failed or is in doubt, one at a time.
	Failed func(*RecordError)
	// KeepGoing goes on after an operation that failed or is in doubt.
	KeepGoing bool
	// Keeping, if set, returns a store that keeps existing keys. Load writes the records of exports and
	// namespaces to that one, and fails with ErrDifferent for a key that has other contents (I6).
	Keeping func() Store
	// Distinct says that no key has two records, so that Verify need not remember them.
	Distinct bool
	// Acks gets a line for every acknowledged record, at once. May be nil.
	Acks *Acks
	// Progress hears the size in bytes of each line that is done. May be nil;
	// called from many goroutines.
	Progress func(lineBytes int)
}

// Result counts what Load did. Records = Acknowledged + Existing + Expired + Failed + InDoubt.
type Result struct {
	Records      int     `json:"records"`
	Acknowledged int     `json:"acknowledged"`
	Existing     int     `json:"existing,omitempty"` // keys that the store left unchanged
	Expired      int     `json:"expired,omitempty"`  // records that were skipped because their key had expired
	Failed       int     `json:"failed"`
	InDoubt      int     `json:"in_doubt"`
	BadLines     int     `json:"bad_lines"`
	Leased       int     `json:"-"`     // bad lines that are etcd keys with a lease
	Exports      int     `json:"-"`     // that were whole, by their first and last lines
	Bytes        int64   `json:"bytes"` // keys and values acknowledged
	Seconds      float64 `json:"seconds"`
	PerSecond    float64 `json:"records_per_second"`
}

// ErrDifferent is the outcome of a record that would replace other contents; see Options.Keeping.
var ErrDifferent = errors.New("the key exists with different contents")

// RecordError is why one record was not acknowledged.
type RecordError struct {
	Line int
	Key  string
	Err  error
}

func (e *RecordError) Error() string { return fmt.Sprintf("line %d: %v", e.Line, e.Err) }

// Unwrap returns the store's error.
func (e *RecordError) Unwrap() error { return e.Err }

// Load writes all records of r. It returns the first error beside the counts:
// a *LineError, an *IncompleteError, a *RecordError, the reader's or the acks' error,
// or the context's cause. After an error what is in flight is finished, not dropped,
// unless ctx ended.
func Load(ctx context.Context, r io.Reader, store Store, opts Options) (Result, error) {
	l := &loader{pump: newPump(opts), store: store}
	began := time.Now()
	err := l.run(ctx, r, func(r *Record) { l.write(ctx, r) })
	result := l.result
	result.BadLines, result.Exports = l.badLines, l.exports
	result.Leased = l.leased
	result.Seconds = time.Since(began).Seconds()
	if result.Seconds > 0 {
		result.PerSecond = float64(result.Acknowledged) / result.Seconds
	}
	return result, err
}

type loader struct {
	*pump
	store  Store
	result Result // under mu
}

// apply writes a record. A copy of the past must find its key absent or equal (I6).
func (l *loader) apply(ctx context.Context, r *Record) error {
	if l.opts.Keeping == nil || !r.isCopy() {
		return l.put(ctx, l.store, r)
	}
	outcome := l.put(ctx, l.opts.Keeping(), r)
	if !errors.Is(outcome, client.ErrConditionFailed) {
		return outcome
	}
	if r.Page != nil {
		r.Page.whole.sum.add(&r.Page.Patch)
	}
	if !r.endsKey() {
		return outcome
	}
	equal, _, err := l.matches(ctx, l.store, r)
	switch {
	case equal:
		return outcome
	case r.expired(l.opts.Now):
		return errExpired
	case err == nil, errors.Is(err, client.ErrWrongType), errors.Is(err, client.ErrNotFound):
		return ErrDifferent
	}
	return err
}

func (l *loader) put(ctx context.Context, store Store, r *Record) error {
	if r.Page != nil {
		whole := r.Page.whole
		if r.Page.Replace && r.expired(l.opts.Now) {
			whole.err = errExpired
		}
		if whole.err == nil { // otherwise the last page would complete a collection that lacks another
			whole.version, whole.err = store.Patch(ctx, r.Key, r.Page.Patch, r.expiry(), whole.version)
		}
		return whole.err
	}
	if r.expired(l.opts.Now) {
		return errExpired
	}
	ctx, cancel := context.WithTimeout(ctx, l.opts.Timeout)
	defer cancel()
	return store.Put(ctx, r.Key, r.Value, r.expiry())
}

func (l *loader) write(ctx context.Context, r *Record) {
	err := l.apply(ctx, r)
	var ackErr error
	if err == nil && l.opts.Acks != nil && r.endsKey() {
		ackErr = l.opts.Acks.Append(r)
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	l.result.Records++
	switch {
	case err == nil:
		l.result.Acknowledged++
		l.result.Bytes += int64(r.bytes())
		l.opts.progress(r.Size)
	case errors.Is(err, client.ErrInDoubt):
		l.result.InDoubt++
	case errors.Is(err, client.ErrConditionFailed):
		l.result.Existing++
		l.opts.progress(r.Size)
		return
	case errors.Is(err, errExpired):
		l.result.Expired++
		l.opts.progress(r.Size)
		return
	default:
		l.result.Failed++
	}
	if ackErr != nil {
		l.failLocked(ackErr, true)
	}
	if err != nil {
		failure := &RecordError{Line: r.Line, Key: r.Key, Err: err}
		if l.opts.Failed != nil {
			l.opts.Failed(failure)
		}
		l.failRecordLocked(failure)
	}
}
