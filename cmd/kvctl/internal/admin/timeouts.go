package admin

import (
	"sync"
	"time"
)

// retryAfterTimeout is how long a command does not wait again for an address that did not respond.
// Otherwise a dead machine would delay every poll, and the recovery of every shard.
const retryAfterTimeout = 10 * time.Second

// timeouts remembers when addresses last failed to respond. It is safe for concurrent use.
type timeouts struct{ at sync.Map }

func (t *timeouts) add(address string) { t.at.Store(address, time.Now()) }

// last returns the addresses with those at the end that have ever timed out. A command with several
// steps would otherwise wait for a dead first endpoint in each of them.
func (t *timeouts) last(addresses []string) []string {
	var others, late []string
	for _, address := range addresses {
		if _, found := t.at.Load(address); found {
			late = append(late, address)
		} else {
			others = append(others, address)
		}
	}
	return append(others, late...)
}

func (t *timeouts) recently(address string) bool {
	at, found := t.at.Load(address)
	return found && time.Since(at.(time.Time)) < retryAfterTimeout
}
