package ndjson

import (
	"bytes"
	"cmp"
	"context"
	"crypto/sha256"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"maps"
	"slices"
	"time"

	"github.com/ringfort/ringfort/client"
)

// maxExamples is how many problems Verify describes; it counts all.
const maxExamples = 10

// Verified is what Verify found. Keys = Equal + Missing + Different + Unreadable + Expired.
type Verified struct {
	Records    int       `json:"records"` // lines read
	BadLines   int       `json:"bad_lines"`
	Leased     int       `json:"-"`    // bad lines that are etcd keys with a lease
	Exports    int       `json:"-"`    // that were whole, by their first and last lines
	Keys       int       `json:"keys"` // distinct, and acknowledged if acks were given
	Equal      int       `json:"equal"`
	Missing    int       `json:"missing"`
	Different  int       `json:"different"`
	Unreadable int       `json:"unreadable"`
	Expired    int       `json:"expired,omitempty"` // keys that may be missing, because their expiration time has passed
	Seconds    float64   `json:"seconds"`
	PerSecond  float64   `json:"keys_per_second"`
	Examples   []Problem `json:"examples,omitempty"`
}

// Problem is one key that is not as it should be.
type Problem struct {
	Line    int // the line that the key's value should come from
	Key     string
	Problem string
}

// MarshalJSON shows a key that is no text as key_base64.
func (p Problem) MarshalJSON() ([]byte, error) {
	ack := ackOf(&Record{Line: p.Line, Key: p.Key})
	return json.Marshal(struct {
		ackLine
		Problem string `json:"problem"`
	}{ack, p.Problem})
}

// Verify reads back every key of r and compares: the value must be that of the
// key's last line. With acked only acknowledged keys are looked at, and a later
// line than the acknowledged one is as good, since it may have been written
// without an acknowledgement.
//
// It remembers the keys that are not as they should be, and of each other a digest,
// unless they are known to be distinct. The error, if any, is the input's, the context's
// cause, or the first read that failed, and the counts stand beside it; what is missing
// or different is no error here.
func Verify(ctx context.Context, r io.Reader, store Store, acked Acked, opts Options) (Verified, error) {
	v := &verifier{pump: newPump(opts), store: store, acked: acked, equal: map[digest]bool{}, differences: map[string]difference{}}
	began := time.Now()
	err := v.run(ctx, r, func(r *Record) { v.compare(ctx, r) })
	keys := v.distinct + len(v.equal)
	found := Verified{Records: v.records, BadLines: v.badLines, Leased: v.leased, Exports: v.exports, Keys: keys, Equal: keys - len(v.differences)}
	v.tell(&found)
	found.Seconds = time.Since(began).Seconds()
	if found.Seconds > 0 {
		found.PerSecond = float64(found.Equal+found.Missing+found.Different) / found.Seconds
	}
	return found, err
}

type verifier struct {
	*pump
	store Store
	acked Acked // nil: all keys are looked at

	// Under mu:
	records     int
	distinct    int                   // keys that have one record
	equal       map[digest]bool       // for each other key whether a line of it had the value that is there
	differences map[string]difference // of the keys whose last line had not
}

// digest stands for a key.
type digest [16]byte

func digestOf(key string) digest {
	sum := sha256.Sum256([]byte(key))
	return digest(sum[:16])
}

// difference is what is there in place of a line's value.
type difference struct {
	line int
	err  error // client.ErrNotFound, errExpired, or why it could not be read
	size int   // of another value
}

func (f difference) String() string {
	switch {
	case f.err == client.ErrNotFound:
		return "missing"
	case f.err != nil:
		return f.err.Error()
	case f.size == otherContent:
		return "another type or other elements"
	}
	return fmt.Sprintf("another value (%d bytes)", f.size)
}

func (v *verifier) compare(ctx context.Context, r *Record) {
	key := digestOf(r.Key)
	if r.Page != nil {
		r.Page.whole.sum.add(&r.Page.Patch)
	}
	if v.isSettled(r, key) || !r.endsKey() {
		return
	}
	isEqual, size, err := v.matches(ctx, v.store, r)
	if errors.Is(err, client.ErrWrongType) {
		size, err = otherContent, nil
	}
	if !isEqual && r.expired(v.opts.Now) { // checked after the read, during which the key may have expired
		err = errExpired
	}
	v.mu.Lock()
	defer v.mu.Unlock()
	if v.opts.Distinct {
		v.distinct++
	} else {
		v.equal[key] = isEqual
	}
	switch {
	case isEqual:
		delete(v.differences, r.Key)
		return
	case errors.Is(err, client.ErrNotFound):
		err = client.ErrNotFound // without what belongs to one answer, since there may be many
	case err != nil && !errors.Is(err, errExpired):
		v.failLocked(&RecordError{Line: r.Line, Key: r.Key, Err: err}, !v.opts.KeepGoing)
	}
	v.differences[r.Key] = difference{line: r.Line, err: err, size: size}
}

// otherContent is the size in a difference that is not between two strings.
const otherContent = -1

// matches compares a key with its record, or with all lines of the collection that the record ends.
func (p *pump) matches(ctx context.Context, store Store, r *Record) (equal bool, size int, err error) {
	if r.Page != nil {
		stored, err := sumStored(ctx, store, r.Key)
		return err == nil && stored.content == r.Page.whole.sum.content, otherContent, err
	}
	ctx, cancel := context.WithTimeout(ctx, p.opts.Timeout)
	defer cancel()
	value, err := store.Get(ctx, r.Key)
	return err == nil && bytes.Equal(value, r.Value), len(value), err
}

// isSettled counts a record, and reports whether nothing depends on it: of a key that
// was acknowledged one line is enough, from that one on.
func (v *verifier) isSettled(r *Record, key digest) bool {
	v.mu.Lock()
	defer v.mu.Unlock()
	v.records++
	v.opts.progress(r.Size)
	line, is := v.acked[r.Key]
	return v.acked != nil && (!is || r.Line < line || v.equal[key])
}

// tell counts the differences, and describes the first of them.
func (v *verifier) tell(found *Verified) {
	for key, f := range v.differences {
		switch {
		case errors.Is(f.err, errExpired):
			found.Expired++
			delete(v.differences, key)
		case f.err == client.ErrNotFound:
			found.Missing++
		case f.err != nil:
			found.Unreadable++
		default:
			found.Different++
		}
	}
	keys := slices.SortedFunc(maps.Keys(v.differences), func(a, b string) int { return cmp.Compare(v.differences[a].line, v.differences[b].line) })
	for _, key := range keys[:min(len(keys), maxExamples)] {
		found.Examples = append(found.Examples, Problem{Line: v.differences[key].line, Key: key, Problem: v.differences[key].String()})
	}
}
