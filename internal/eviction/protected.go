package eviction

import (
	"bytes"
	"regexp"

	"github.com/ringfort/ringfort/internal/lockqueue"
)

// holderSuffix ends the value of every lock and election of package client/lock.
var holderSuffix = regexp.MustCompile(` [0-9a-f]{16}\.[0-9]+\.[0-9]+$`)

// maxHolderSuffix is the length of the longest holderSuffix.
const maxHolderSuffix = 64

// cachePrefixes begin the claims, the marks and the notices of a change in package client/readthrough.
var cachePrefixes = [...]string{"loading:", "changing:", "nothing: changing:"}

// Protected reports whether a key with a TTL must stay until it expires, because programs coordinate
// through it. It goes by the formats of the Go client, so it also protects the programs of earlier releases.
// The key has no database prefix, and the value of a collection is nil.
func Protected(key, value []byte) bool {
	for _, prefix := range cachePrefixes {
		if bytes.HasPrefix(value, []byte(prefix)) {
			return true
		}
	}
	tail := value[max(len(value)-maxHolderSuffix, 0):]
	return holderSuffix.Match(tail) || bytes.HasPrefix(key, []byte(lockqueue.Root))
}
