package readthrough

import (
	"errors"
	"fmt"

	"github.com/ringfort/ringfort/client"
	"github.com/ringfort/ringfort/client/internal/sentinel"
)

var (
	// ErrNotFound means that the origin has no such key. A loader returns it, and so does Get.
	// It also matches [client.ErrNotFound].
	ErrNotFound = sentinel.Like(client.ErrNotFound, "not found in the origin")
	// ErrLoadTimeout means that the loader has not returned within [Config.LoadTimeout].
	ErrLoadTimeout = errors.New("the loader has not returned within LoadTimeout")
	// ErrTooManyLoads means that keys are missed faster than [Config.MaxLoads] allows them to be loaded.
	ErrTooManyLoads = errors.New("too many keys are waiting for the loader; retry later, or raise MaxLoads")
	// ErrCycle means that the load of a key needs that key. The message has the keys in between.
	ErrCycle = errors.New("loads depend on each other in a cycle")
	// ErrLoadPanic means that the loader, Encode or TTLOf has panicked. The message has the stack.
	ErrLoadPanic = errors.New("the loader has panicked")
	// ErrBadEntry means that the cluster holds something under the prefix that this cache cannot decode.
	ErrBadEntry = errors.New("the stored entry cannot be decoded; invalidate the key, or use another prefix")
	// ErrClosed means that the cache was closed. It also matches [client.ErrClosed].
	ErrClosed = sentinel.Like(client.ErrClosed, "the cache is closed")
)

// KeyErrors is the error with which [Config.LoadMany] fails only some of its keys. The error of a key means
// what it would mean from [Config.Load], so it may be [ErrNotFound]. The other keys get the values that
// LoadMany returns with this error, or are not found. If the error is wrapped, or comes after LoadTimeout,
// each key that has neither a value nor an error is loaded again alone.
type KeyErrors map[string]error

func (e KeyErrors) Error() string { return fmt.Sprintf("%d keys could not be loaded", len(e)) }
