package readthrough

import (
	"errors"
	"fmt"

	"github.com/ringfort/ringfort/client"
	"github.com/ringfort/ringfort/client/internal/codec"
	"github.com/ringfort/ringfort/client/internal/sentinel"
)

var (
	// ErrNotFound means that the origin has no such key. A loader returns it, and so does Get.
	// It also matches [client.ErrNotFound].
	ErrNotFound = sentinel.Like(client.ErrNotFound, "not found in the origin")
	// ErrLoadTimeout means that the loader has not returned within [ConfigOf.LoadTimeout].
	ErrLoadTimeout = errors.New("the loader has not returned within LoadTimeout")
	// ErrTooManyLoads means that keys are missed faster than [ConfigOf.MaxLoads] allows them to be loaded.
	ErrTooManyLoads = errors.New("too many keys are waiting for the loader; retry later, or raise MaxLoads")
	// ErrCycle means that the load of a key needs that key. The message has the keys in between.
	ErrCycle = errors.New("loads depend on each other in a cycle")
	// ErrLoadPanic means that the loader, Encode or TTLOf has panicked. The message has the stack.
	ErrLoadPanic = errors.New("the loader has panicked")
	// ErrBadEntry means that the cluster holds something under the prefix that this cache cannot decode.
	ErrBadEntry = errors.New("the stored entry cannot be decoded; invalidate the key, or use another prefix")
	// ErrLossy means that a loaded value would not come back unchanged from the cache, for example because of
	// an unexported field. The message names the field.
	ErrLossy = codec.ErrLossy
	// ErrOtherKey means that LoadMany has answered a key with the row of another, which is probably the same
	// key in another spelling.
	ErrOtherKey = errors.New("LoadMany has returned a key that it was not asked for; give keys one spelling with a typed key or KeyText")
	// ErrUnconfirmed means that the function of a change has run, but the cluster has not confirmed the
	// invalidation. The marks remain, so an old value can be read for at most [ConfigOf.InDoubtTTL].
	ErrUnconfirmed = errors.New("the change has run, but its invalidation is not confirmed, so do not repeat it")
	// ErrClosed means that the cache was closed. It also matches [client.ErrClosed].
	ErrClosed = sentinel.Like(client.ErrClosed, "the cache is closed")
)

// KeyErrorsOf is the error with which [ConfigOf.LoadMany] fails only some of its keys. The error of a key means
// what it would mean from [ConfigOf.Load], so it may be [ErrNotFound]. The other keys get the values that
// LoadMany returns with this error, or are not found. If the error is wrapped, or comes after LoadTimeout,
// each key that has neither a value nor an error is loaded again alone.
type KeyErrorsOf[K comparable] map[K]error

// KeyErrors is [KeyErrorsOf] for keys that are strings.
type KeyErrors = KeyErrorsOf[string]

func (e KeyErrorsOf[K]) Error() string { return fmt.Sprintf("%d keys could not be loaded", len(e)) }
