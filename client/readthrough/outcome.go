package readthrough

import (
	"context"
	"errors"
	"fmt"
	"runtime/debug"
	"slices"
	"strings"
	"time"
)

// errUndecided is the result of a key about which the reply to its batch is ambiguous. The key is then
// loaded alone, so no caller gets this error.
var errUndecided = errors.New("the reply to the batch does not say whether the origin has this key")

// loadError is the error of a loader as callers get it.
type loadError struct{ cause error }

func (e *loadError) Error() string { return "load: " + e.cause.Error() }
func (e *loadError) Unwrap() error { return e.cause }

// reply is what a call of Load or LoadMany has returned, in one form.
type reply[V any] struct {
	values      map[string]V
	keyErrors   KeyErrors // nil unless it names a key of the call
	err         error     // of the keys in neither map, which are absent if it is nil
	late        bool      // the loader's context had ended
	unrequested []string  // the keys in the reply that the call does not have
}

// callLoader returns a result for each key of a call.
func (c *CacheOf[K, V]) callLoader(ctx context.Context, this *call, batch []*flight) []result {
	var r reply[V]
	if err := catchPanic(func() { r = c.ask(ctx, batch, this.keys) }); err != nil {
		return slices.Repeat([]result{{err: err, blamed: this.keys}}, len(this.keys))
	}
	r.late = ctx.Err() != nil || isOverdue(ctx)
	results := make([]result, len(this.keys))
	for i, f := range batch {
		if err := catchPanic(func() { results[i] = c.classify(this, r, f) }); err != nil {
			results[i] = result{err: err}
		}
		if results[i].kind == kindNotFound {
			results[i] = c.checkSpelling(this, r, f.key, results[i])
		}
	}
	return results
}

// catchPanic recovers for the callers, who cannot do that for another goroutine.
func catchPanic(run func()) (err error) {
	defer func() {
		if cause := recover(); cause != nil {
			err = fmt.Errorf("%w: %v\n%s", ErrLoadPanic, cause, debug.Stack())
		}
	}()
	run()
	return nil
}

func (c *CacheOf[K, V]) ask(ctx context.Context, batch []*flight, texts []string) reply[V] {
	keys := make([]K, len(batch))
	for i, f := range batch {
		keys[i], _ = f.typedKey.(K) // a nil interface is the zero key
	}
	if len(keys) == 1 && c.cfg.Load != nil {
		value, err := c.cfg.Load(ctx, keys[0])
		if err != nil {
			return reply[V]{keyErrors: c.keyErrorsIn(err, texts), err: err}
		}
		return reply[V]{values: map[string]V{texts[0]: value}}
	}
	values, err := c.cfg.LoadMany(ctx, keys)
	r := reply[V]{keyErrors: c.keyErrorsIn(err, texts)}
	if _, complete := err.(KeyErrorsOf[K]); !complete { // Code that wraps an error often drops the values.
		r.err = err
	}
	if r.err != nil && r.keyErrors == nil {
		return r
	}
	r.values = make(map[string]V, len(texts))
	asked := make(askedKeys, len(texts))
	for _, text := range texts {
		asked[text] = true
	}
	for key, value := range values {
		text := c.cfg.KeyText(key)
		r.values[text] = value
		if !asked[text] {
			r.unrequested = append(r.unrequested, text)
		}
	}
	failed, _ := err.(KeyErrorsOf[K])
	for key := range failed {
		if text := c.cfg.KeyText(key); !asked[text] {
			r.unrequested = append(r.unrequested, text)
		}
	}
	return r
}

// keyErrorsIn returns the KeyErrors that err is or wraps, if that fails one of the keys.
func (c *CacheOf[K, V]) keyErrorsIn(err error, keys []string) KeyErrors {
	if _, nested := errors.AsType[*loadError](err); nested {
		return nil // They would be about the keys of another load.
	}
	typed, _ := errors.AsType[KeyErrorsOf[K]](err)
	failed := make(KeyErrors, len(typed))
	for key, err := range typed {
		failed[c.cfg.KeyText(key)] = err
	}
	if !slices.ContainsFunc(keys, func(key string) bool { return failed[key] != nil }) {
		return nil
	}
	return failed
}

// classify decides what a reply means for one key (RT8). It never guesses that a key is absent, since
// NotFoundTTL would cache an outage, or that it has failed, since StaleIfError would serve a deleted row.
func (c *CacheOf[K, V]) classify(this *call, r reply[V], f *flight) result {
	batched := len(this.keys) > 1
	value, found := r.values[f.key]
	keyErr := r.keyErrors[f.key]
	switch {
	case r.late && (!batched || r.keyErrors == nil): // Only KeyErrors says which keys the timeout has hit.
		return result{err: ErrLoadTimeout, blamed: this.keys}
	case errors.Is(keyErr, ErrNotFound):
		if batched && (r.late || this.sawNotFound.Load()) {
			return result{err: errUndecided}
		}
		return c.absence(this, keyErr)
	case keyErr != nil && r.err != nil && !errors.Is(r.err, ErrNotFound):
		return result{err: &loadError{fmt.Errorf("%w: %w", r.err, keyErr)}}
	case keyErr != nil:
		return result{err: &loadError{keyErr}}
	case found:
		key, _ := f.typedKey.(K)
		return c.encode(key, value)
	case r.err == nil && !r.late:
		return notFound(c.cfg.NotFoundTTL)
	case r.keyErrors != nil: // The loader may not have reached the key, or its value was dropped.
		return result{err: errUndecided}
	case !errors.Is(r.err, ErrNotFound):
		return result{err: &loadError{r.err}, blamed: this.keys}
	case batched: // The error does not say which key is missing.
		return result{err: errUndecided}
	}
	return c.absence(this, r.err)
}

// checkSpelling corrects the absence of a key whose row the reply may have under another spelling, such as
// a UUID in small letters.
func (c *CacheOf[K, V]) checkSpelling(this *call, r reply[V], key string, absence result) result {
	isTwin := func(other string) bool { return other != key && strings.EqualFold(other, key) }
	switch {
	case len(r.unrequested) == 0 && !slices.ContainsFunc(this.keys, isTwin):
		return absence
	case len(this.keys) > 1:
		return result{err: errUndecided}
	case len(r.unrequested) == 1: // It cannot be stored, because the invalidations of the row would miss it.
		return result{err: fmt.Errorf("%w: it has returned %q", ErrOtherKey, r.unrequested[0])}
	}
	c.warn("a missing key is not cached", key, ErrOtherKey)
	return notFound(0)
}

// absence is the result of a key whose error matches ErrNotFound.
func (c *CacheOf[K, V]) absence(this *call, err error) result {
	switch {
	case !this.sawNotFound.Load():
		return notFound(c.cfg.NotFoundTTL)
	case err == ErrNotFound: // It may be about the key of a nested read, so it is not cached.
		return notFound(0)
	}
	return result{err: &loadError{err}} // Only the message says which key is missing.
}

func notFound(ttl time.Duration) result { return result{entry: entry{kind: kindNotFound}, ttl: ttl} }

func (c *CacheOf[K, V]) encode(key K, value V) result {
	data, err := c.codec.Encode(value)
	if err != nil {
		return result{err: fmt.Errorf("encode: %w", err)}
	}
	return result{entry: entry{kind: kindValue, data: data}, ttl: c.cfg.ttlOf(key, value)}
}
