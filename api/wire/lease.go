package wire

import (
	"strings"
	"time"

	"github.com/ringfort/ringfort/internal/kverr"
)

// The constants of the cache lease protocol. They can change only with the cluster version, because
// a new leader must know what its predecessor has promised.
const (
	// LeaseDuration is how long a client may rely on a lease, from when it sent the request that was
	// answered with the grant or the renewal.
	LeaseDuration = time.Second
	// MaxLeasePrefixes limits the leased prefixes of a client, and of a shard.
	MaxLeasePrefixes = 16
	// MaxLeasePrefixBytes limits the length of a leased prefix.
	MaxLeasePrefixBytes = 250
)

// CheckLeasePrefixes reports why a client cannot ask for leases under these prefixes.
func CheckLeasePrefixes(prefixes []string) error {
	if len(prefixes) == 0 || len(prefixes) > MaxLeasePrefixes {
		return kverr.New(kverr.Invalid, "leases need 1 to %d key prefixes, not %d", MaxLeasePrefixes, len(prefixes))
	}
	for i, p := range prefixes {
		switch {
		case p == "":
			return kverr.New(kverr.Invalid, "a lease prefix is empty, which would make every write of the cluster depend on leases: name the keys to cache, such as \"config/\"")
		case len(p) > MaxLeasePrefixBytes:
			return kverr.New(kverr.Invalid, "the lease prefix that begins with %.32q has %d bytes; the limit is %d", p, len(p), MaxLeasePrefixBytes)
		}
		for j, other := range prefixes {
			if i != j && p == other {
				return kverr.New(kverr.Invalid, "the lease prefix %q is listed twice: remove one", p)
			}
			if i != j && strings.HasPrefix(p, other) {
				return kverr.New(kverr.Invalid, "the lease prefix %q is already covered by %q: remove one of them", p, other)
			}
		}
	}
	return nil
}

// LeaseExpiryMargin is how long before its expiration a key stops being leased. It covers a holder
// that misses the revocation, and a jump of shard time by half a second.
const LeaseExpiryMargin = 2 * time.Second
