package prefixquota

import (
	"cmp"
	"fmt"
	"strings"
	"time"

	"github.com/cespare/xxhash/v2"
	"github.com/dustin/go-humanize"

	"github.com/ringfort/ringfort/internal/database"
	"github.com/ringfort/ringfort/internal/feature"
	"github.com/ringfort/ringfort/internal/kverr"
)

const (
	// MaxPrefixBytes and MaxQuotas keep the table small, because each segment of a recording repeats it.
	MaxPrefixBytes = 128
	MaxQuotas      = 256
	// MaxLimit is far above any cluster, and leaves room for arithmetic.
	MaxLimit = 1 << 60

	// retryAfter is about the time in which a deletion shows in the usage.
	retryAfter = 2 * time.Second
)

// Scope is the keys of one database that begin with a prefix.
type Scope struct {
	Database database.Number
	Prefix   string
}

// Quota limits the bytes of the keys in a scope, with their values and elements.
type Quota struct {
	Scope
	Limit uint64
	Evict bool // near the limit, the keys that expire soonest are removed
}

// ID identifies the scope in messages between nodes.
func (s Scope) ID() uint64 { return xxhash.Sum64String(s.Database.String() + " " + s.Prefix) }

// String describes the scope after the word "for", such as `the prefix "app/" in database 3`.
func (s Scope) String() string {
	switch {
	case s.Prefix == "":
		return fmt.Sprintf("database %d", s.Database)
	case s.Database == 0:
		return fmt.Sprintf("the prefix %q", s.Prefix)
	}
	return fmt.Sprintf("the prefix %q in database %d", s.Prefix, s.Database)
}

// Ranges returns the stored keys of the scope.
func (s Scope) Ranges() []database.Range {
	return s.Database.StoreRange(database.Range{From: s.Prefix, To: database.PrefixEnd(s.Prefix)})
}

func (s Scope) compare(other Scope) int {
	return cmp.Or(cmp.Compare(s.Database, other.Database), strings.Compare(s.Prefix, other.Prefix))
}

func (s Scope) contains(other Scope) bool {
	return s.Database == other.Database && strings.HasPrefix(other.Prefix, s.Prefix)
}

// Validate returns an error of kind Invalid if there can be no such quota.
func (q Quota) Validate() error {
	switch {
	case q.Database >= database.Count:
		return kverr.New(kverr.Invalid, "a quota belongs to one database; use a number from 0 to %d", database.Count-1)
	case len(q.Prefix) > MaxPrefixBytes:
		return kverr.New(kverr.Invalid, "the prefix has %d bytes; that of a quota may have at most %d", len(q.Prefix), MaxPrefixBytes)
	case q.Limit == 0 || q.Limit > MaxLimit:
		return kverr.New(kverr.Invalid, "a quota must be between 1 byte and %s; kvctl quota remove lifts a limit", humanize.IBytes(MaxLimit))
	}
	return nil
}

// CheckStorable returns an error if some nodes of a cluster at the given version could not read the quota.
func (q Quota) CheckStorable(clusterVersion int) error {
	if q.Evict {
		return feature.EvictingQuotas.Require(clusterVersion)
	}
	return nil
}

// Describe returns the limit, and says if the quota evicts, such as "10 GiB with eviction".
func (q Quota) Describe() string {
	if q.Evict {
		return humanize.IBytes(q.Limit) + " with eviction"
	}
	return humanize.IBytes(q.Limit)
}

// Exceeded reports whether writes that add data are refused at this usage.
func (q Quota) Exceeded(used uint64) bool { return used > q.Limit }

// NearlyFull reports whether the status warns at this usage, although writes still succeed.
func (q Quota) NearlyFull(used uint64) bool { return used >= q.Limit-q.Limit/10 && !q.Exceeded(used) }

// Surplus returns how many bytes an evicting quota has to remove at this usage.
func (q Quota) Surplus(used uint64) uint64 { return used - min(used, q.Limit-q.Limit/10) }

// Percent returns the usage as a percentage of the limit, rounded down.
func (q Quota) Percent(used uint64) uint64 { return uint64(100 * float64(used) / float64(q.Limit)) }

// Refusal returns the error for a write that the quota does not admit.
func (q Quota) Refusal() error {
	state := "used up"
	if q.Evict {
		state = "used up by keys that cannot be evicted"
	}
	return &kverr.Error{
		Kind: kverr.NoSpace, Err: kverr.ErrQuotaExceeded, RetryAfter: retryAfter,
		Message: fmt.Sprintf("the quota of %s for %s is %s: delete some of its keys, or raise it with kvctl quota set",
			humanize.IBytes(q.Limit), q.Scope, state),
	}
}
