package readthrough

import (
	"errors"
	"fmt"
	"sync"
	"time"
)

const (
	// firstFailurePause follows the second failure in a row, so that one immediate retry reaches the origin.
	firstFailurePause = 50 * time.Millisecond
	// maxFailures bounds the set, since a key that is never read again would stay in it.
	maxFailures = 1 << 14
)

// failures are the keys whose latest load has failed. Reads repeat that error for a growing pause, which
// spares an origin that is in trouble.
type failures struct {
	maxPause time.Duration

	mu    sync.Mutex
	byKey map[string]failure
}

type failure struct {
	result
	until     time.Time
	nextPause time.Duration
}

func newFailures(maxPause time.Duration) *failures {
	return &failures{maxPause: maxPause, byKey: make(map[string]failure)}
}

// note records the results of one call of the loader. A timeout needs no pause, because it has been one.
func (fs *failures) note(keys []string, results []result) {
	fs.mu.Lock()
	defer fs.mu.Unlock()
	for i, key := range keys {
		r := results[i]
		if r.err == nil || r.err == errUndecided || !isOriginFailure(r.err) || errors.Is(r.err, ErrLoadTimeout) {
			delete(fs.byKey, key)
			continue
		}
		pause := min(fs.byKey[key].nextPause, fs.maxPause)
		if len(fs.byKey) >= maxFailures {
			clear(fs.byKey)
		}
		fs.byKey[key] = failure{result: r, until: time.Now().Add(pause), nextPause: max(2*pause, firstFailurePause)}
	}
}

// paused returns the error that a caller gets in place of a load, or nil.
func (fs *failures) paused(key string, asked askedKeys) error {
	fs.mu.Lock()
	f, failed := fs.byKey[key]
	fs.mu.Unlock()
	if !failed || !time.Now().Before(f.until) || !asked.mayGet(f.result) {
		return nil
	}
	return fmt.Errorf("%w (repeated without a new load, because the key keeps failing)", f.err)
}

func (fs *failures) forget(keys ...string) {
	fs.mu.Lock()
	defer fs.mu.Unlock()
	for _, key := range keys {
		delete(fs.byKey, key)
	}
}

func (fs *failures) forgetAll() {
	fs.mu.Lock()
	defer fs.mu.Unlock()
	clear(fs.byKey)
}
