package client

import (
	"fmt"
	"math/bits"
	"time"

	kvv1 "github.com/ringfort/ringfort/api/kv/v1"
	"github.com/ringfort/ringfort/client/internal/fence"
)

// ReadOption configures a read. If an option does not apply to the method that it is passed
// to, the call fails with [ErrInvalid] before anything is sent.
type ReadOption interface{ read(p *params) }

// LevelOption selects the consistency level of a read or a scan.
type LevelOption interface {
	ReadOption
	ScanOption
}

// PlaceOption is an option that reads, scans and watches all accept. [FromFollower] and [Nearest]
// choose the replica, while [KeysOnly] and [AnyType] choose what is returned.
type PlaceOption interface {
	ReadOption
	ScanOption
	WatchOption
}

// SessionOption is an option that reads, scans and writes all accept.
type SessionOption interface {
	ReadOption
	ScanOption
	WriteOption
}

// paramOption is an option of whatever has params. The interfaces that it is returned as
// say which calls take it.
type paramOption func(p *params)

func (o paramOption) read(p *params) { o(p) }

func (o paramOption) write(p *params) { o(p) }

func (o paramOption) scan(c *scanConfig) { o(&c.params) }

func (o paramOption) watch(c *watchConfig) { o(&c.params) }

// replicas says which replica a read should be served by.
type replicas uint8

const (
	replicaLeader replicas = iota
	replicaFollower
	replicaNearest
)

// Linearizable selects the default consistency level: the read reflects every write that
// was acknowledged to any client before the call.
func Linearizable() LevelOption {
	return paramOption(func(p *params) { p.setLevel(kvv1.ReadLevel_READ_LEVEL_LINEARIZABLE) })
}

// AtLeast selects session consistency: the result is at least as recent as the token. The
// session that produced the token therefore reads its own writes and never sees older data
// than it has seen before. The result may miss later writes by other clients. A token from
// another cluster causes [ErrBadToken].
func AtLeast(t Token) LevelOption {
	t = t.flat()
	return paramOption(func(p *params) {
		p.setLevel(kvv1.ReadLevel_READ_LEVEL_SESSION)
		if !t.IsZero() {
			p.token = &t
		}
	})
}

// InSession is like [AtLeast] with the session's current token. It also records the version
// that the read observed in the session.
func InSession(s *Session) LevelOption {
	return paramOption(func(p *params) {
		p.setLevel(kvv1.ReadLevel_READ_LEVEL_SESSION)
		p.inSession = true
		p.setSession(s)
	})
}

// WithSession records the version that a read or write observed in the session. It does not
// change the consistency level of a read.
func WithSession(s *Session) SessionOption {
	return paramOption(func(p *params) { p.setSession(s) })
}

// BoundedStale allows a result that is stale by at most d: it reflects every write that was
// acknowledged at least d before the call. d must be between one microsecond and 100 years.
// Together with [InSession] or [AtLeast], the result meets both requirements.
func BoundedStale(d time.Duration) LevelOption {
	return paramOption(func(p *params) {
		p.setLevel(kvv1.ReadLevel_READ_LEVEL_BOUNDED_STALE)
		if d < time.Microsecond || d > maxDuration {
			p.reject("the staleness bound must be between 1µs and 100 years, not %v", d)
			return
		}
		p.maxAge = micros(d)
	})
}

// Any selects the weakest consistency level: the replica returns whatever it has applied,
// however stale.
func Any() LevelOption {
	return paramOption(func(p *params) { p.setLevel(kvv1.ReadLevel_READ_LEVEL_ANY) })
}

// Piecewise lets a Scan, List, Count or GetMany read its keys at different moments, so the result can show
// a part of a transaction. Each key is still read linearizably. No writer waits for such a read, and a scan
// that loses its node resumes on the current data of another. Use it for sweeps that would rather resume
// than fail. The weaker consistency levels and [SkipUnavailable] imply it.
func Piecewise() LevelOption {
	return paramOption(func(p *params) { p.used |= optPiecewise })
}

// isPiecewise reports whether the caller has asked for less than one moment.
func (p *params) isPiecewise() bool {
	return p.used&optPiecewise != 0 || p.level != kvv1.ReadLevel_READ_LEVEL_LINEARIZABLE
}

// FromFollower prefers the shard's followers, in round-robin order, at any consistency
// level. A follower serves a linearizable read after one round trip to the leader. If no
// follower can serve the read, the client falls back to the leader.
func FromFollower() PlaceOption {
	return paramOption(func(p *params) { p.setReplicas(replicaFollower) })
}

// Nearest prefers the replica that has been responding to this client fastest, at any
// consistency level. In other respects it is like [FromFollower].
func Nearest() PlaceOption {
	return paramOption(func(p *params) { p.setReplicas(replicaNearest) })
}

// KeysOnly omits values from the results. Keys and their metadata are still returned.
func KeysOnly() PlaceOption {
	return paramOption(func(p *params) { p.used |= optKeysOnly; p.keysOnly = true })
}

// IfNotVersion makes Get skip the transfer of a value that the caller already has. If the
// key still has version v, the item has NotModified set and no Value.
func IfNotVersion(v uint64) ReadOption {
	return paramOption(func(p *params) {
		p.used |= optIfNotVersion
		if v == 0 {
			p.reject("IfNotVersion requires a version greater than 0")
		}
		p.ifNotVersion = v
	})
}

// WithoutCache makes Get or GetMany bypass the client's cache. The result is neither read
// from the cache nor stored in it.
func WithoutCache() ReadOption {
	return paramOption(func(p *params) { p.used |= optWithoutCache })
}

// ReadTimeout limits how long Get or GetMany waits for the cluster, in addition to the context and
// [WithTimeout]. Unlike a new context, it adds no cost to a cache hit.
func ReadTimeout(d time.Duration) ReadOption {
	return paramOption(func(p *params) {
		if d <= 0 {
			p.reject("the read timeout must be positive, not %v", d)
		}
		p.used |= optReadTimeout
		p.readTimeout = min(d, maxDuration)
	})
}

func (p *params) setLevel(l kvv1.ReadLevel) {
	const session, bounded = kvv1.ReadLevel_READ_LEVEL_SESSION, kvv1.ReadLevel_READ_LEVEL_BOUNDED_STALE
	switch {
	case p.used&optLevel == 0, p.level == l:
	case p.level == session && l == bounded, p.level == bounded && l == session:
		l = bounded // the session's versions still apply
	default:
		p.reject("more than one consistency level was given; only a session and BoundedStale can be combined")
	}
	p.used |= optLevel
	p.level = l
}

func (p *params) setReplicas(r replicas) {
	if p.used&optReplica != 0 && p.replicas != r {
		p.reject("FromFollower and Nearest are mutually exclusive")
	}
	p.used |= optReplica
	p.replicas = r
}

func (p *params) setSession(s *Session) {
	switch {
	case s == nil:
		p.reject("the session is nil: use NewSession")
	case p.session != nil && p.session != s:
		p.reject("more than one session was given")
	}
	p.used |= optSession
	p.session = s
}

// WriteOption configures a write. If an option does not apply to the method that it is
// passed to, the call fails with [ErrInvalid] before anything is sent.
type WriteOption interface{ write(p *params) }

type writeOption func(p *params)

func (o writeOption) write(p *params) { o(p) }

// IfVersion makes Put, Delete, Expire or Persist a compare-and-swap: the write is applied
// only if the key exists and has version v, taken from an earlier read or write. Otherwise
// the call fails with [ErrConditionFailed], and [Error.Version] holds the current version.
//
// The shard evaluates the condition when it applies the write and records the outcome under
// the request ID, so retries get the same result.
func IfVersion(v uint64) WriteOption {
	return writeOption(func(p *params) { p.require(kvv1.Condition_CONDITION_VERSION, v) })
}

// IfAbsent applies a Put or Delete only if the key does not exist. In other respects it is
// like [IfVersion].
func IfAbsent() WriteOption {
	return writeOption(func(p *params) { p.require(kvv1.Condition_CONDITION_ABSENT, 0) })
}

// IfPresent applies a Put or Delete only if the key exists. In other respects it is like
// [IfVersion].
func IfPresent() WriteOption {
	return writeOption(func(p *params) { p.require(kvv1.Condition_CONDITION_PRESENT, 0) })
}

// WithPrevious makes Put or Delete return the item that it replaced. This costs the shard
// one read.
func WithPrevious() WriteOption {
	return writeOption(func(p *params) { p.used |= optPrevious; p.previous = true })
}

// WithTTL makes the key written by Put expire after d. The key is removed no earlier than d
// after the write and, while its shard is healthy, at most one second later than that. The
// TTL is measured in shard time, so neither an outage nor a single wrong clock makes a key
// expire early.
//
// d must be between a millisecond and 100 years, and is rounded up to a microsecond. Add sets
// the TTL only if it creates the key.
func WithTTL(d time.Duration) WriteOption {
	return writeOption(func(p *params) { p.expire(kvv1.Expiry_EXPIRY_AFTER, d) })
}

// KeepTTL makes Put preserve the key's expiration time. A Put with neither KeepTTL nor
// [WithTTL] removes any existing TTL.
func KeepTTL() WriteOption {
	return writeOption(func(p *params) { p.expire(kvv1.Expiry_EXPIRY_KEEP, 0) })
}

// WithRequestID makes a write idempotent beyond the lifetime of this client. A write that
// is retried with the same ID, even by another process, is applied at most once.
//
// A retry gets the first result even under an exceeded quota or on a full disk. If a call fails before
// its shard has looked the ID up, as with [ErrUnavailable] or [ErrDenied], the error also matches
// [ErrInDoubt], because an earlier call may have been applied.
//
// Use an ID for one write only. A write fails with [ErrReusedID] if its shard remembers the ID with
// other keys or other kinds of operation. A write that differs only in its values, such as a new
// timestamp, counts as a retry and gets the first result.
// Each shard tracks IDs separately, so a write that goes to another shard is applied.
func WithRequestID(id RequestID) WriteOption {
	return writeOption(func(p *params) { p.used |= optIdentity; p.given, p.identity = id, identityGiven })
}

// WithoutRequestID sends the write without a request ID, so the shard does not have to
// record its result. The client retries the write only if it was definitely not applied. If
// it may have been applied, the call fails with [ErrInDoubt].
func WithoutRequestID() WriteOption {
	return writeOption(func(p *params) { p.used |= optIdentity; p.identity = identityNone })
}

// CrossSlot lets [Txn.Commit] take keys in any slots, and so in any shards. The transaction
// remains atomic and strictly serializable. If its keys are in several slots, it costs more
// than a single write, and its changes have no common version.
// If they share a slot, it is an ordinary transaction. Either way, each write reports its
// version in [OpResult.Version].
func CrossSlot() WriteOption {
	return writeOption(func(p *params) { p.used |= optCrossSlot })
}

// maxDuration is the longest TTL or age that is accepted. Longer ones are mistakes in the
// unit, and would not fit into a version.
const maxDuration = 100 * 365 * 24 * time.Hour

// minTTL is the shortest TTL that is accepted. A shorter one is a number that lacks its unit.
const minTTL = time.Millisecond

// params is what the options of one call ask for.
type params struct {
	// Of writes.
	identity  identity
	given     RequestID
	condition kvv1.Condition
	ifVersion uint64
	expiry    kvv1.Expiry
	ttl       uint64 // µs
	previous  bool
	owner     []byte // of an ephemeral key; immutable

	// Of reads.
	level        kvv1.ReadLevel
	replicas     replicas
	token        *Token // nil: none
	inSession    bool   // the token is that of session
	maxAge       uint64 // µs
	ifNotVersion uint64
	keysOnly     bool
	readTimeout  time.Duration
	together     uint64 // not 0 if the gets should show one moment
	command      []byte // to run on a collection

	session     *Session     // collects
	explanation *Explanation // nil unless Explain was given

	used    optionSet
	problem string // the first thing wrong with the options

	window *fence.Window // of a lock that guards the transaction
}

// optionSet says which kinds of option were given.
type optionSet uint32

const (
	optIdentity optionSet = 1 << iota
	optCondition
	optExpiry
	optPrevious
	optSession
	optLevel
	optReplica
	optKeysOnly
	optIfNotVersion
	optWithoutCache
	optExplain
	optCrossSlot
	optAnyType
	optReadTimeout
	optLeaseIfPresent
	optConsistentReads
	optPiecewise
)

const (
	optWrites = optIdentity | optSession | optExplain
	optReads  = optSession | optLevel | optReplica | optKeysOnly
)

// optionNames is for errors, in the order of the bits.
var optionNames = [...]string{
	"a request id option", "a condition", "a TTL option", "WithPrevious", "a session", "a consistency level",
	"FromFollower or Nearest", "KeysOnly", "IfNotVersion", "WithoutCache", "Explain", "CrossSlot", "AnyType",
	"ReadTimeout", "LeaseIfPresent", "ConsistentReads", "Piecewise",
}

// reject notes what is wrong with the options. The first problem is reported.
func (p *params) reject(format string, args ...any) {
	if p.problem == "" {
		p.problem = fmt.Sprintf(format, args...)
	}
}

// check returns what is wrong with the options for a verb, "" if nothing is.
func (p *params) check(v verb) string {
	if unsupported := p.used &^ verbs[v].allows; unsupported != 0 && p.problem == "" {
		return fmt.Sprintf("%s cannot be used with %s", optionNames[bits.TrailingZeros32(uint32(unsupported))], v)
	}
	if p.problem == "" && p.identity == identityGiven && p.given.IsZero() {
		return "the request id is the zero value: use NewRequestID"
	}
	if p.problem == "" {
		return p.checkCombination(v)
	}
	return p.problem
}

// checkCombination returns what is wrong where a verb takes only some options of a kind.
func (p *params) checkCombination(v verb) string {
	switch {
	case v == verbAdd && p.used&optExpiry != 0 && p.expiry != kvv1.Expiry_EXPIRY_AFTER:
		return "KeepTTL cannot be used with add, which always preserves an existing TTL"
	case (v == verbExpire || v == verbPersist) && p.used&optCondition != 0 && p.condition != kvv1.Condition_CONDITION_VERSION:
		return fmt.Sprintf("a condition other than IfVersion cannot be used with %s", v)
	case v == verbUpdate && p.identity == identityGiven:
		return "WithRequestID cannot be used with update, which needs a new request id for each run: " +
			"have the function check and write a key that marks the work as done"
	case v == verbBegin && p.identity == identityGiven:
		return "WithRequestID cannot be used with Begin, because a second transaction may read other values: " +
			"check and write a key that marks the work as done"
	}
	return ""
}

// require adds a condition. A write has only one.
func (p *params) require(c kvv1.Condition, version uint64) {
	if p.used&optCondition != 0 && (p.condition != c || p.ifVersion != version) {
		p.reject("more than one condition: choose one of IfVersion, IfAbsent and IfPresent")
	}
	if c == kvv1.Condition_CONDITION_VERSION && version == 0 {
		p.reject("IfVersion requires a version greater than 0: use IfAbsent if the key must not exist")
	}
	p.used |= optCondition
	p.condition, p.ifVersion = c, version
}

// expire says what the write does to the key's deadline.
func (p *params) expire(e kvv1.Expiry, ttl time.Duration) {
	if p.used&optExpiry != 0 && p.expiry != e {
		p.reject("WithTTL and KeepTTL are mutually exclusive")
	}
	p.used |= optExpiry
	p.expiry = e
	if e != kvv1.Expiry_EXPIRY_AFTER {
		return
	}
	if problem := ttlProblem(ttl); problem != "" {
		p.reject("%s", problem)
		return
	}
	p.ttl = ttlMicros(ttl)
}

// ttlProblem says what is wrong with a TTL, "" if nothing is.
func ttlProblem(ttl time.Duration) string {
	switch {
	case ttl <= 0:
		return fmt.Sprintf("a TTL must be positive, not %v; use Delete to remove the key or Persist to remove its TTL", ttl)
	case ttl < minTTL:
		return fmt.Sprintf("a TTL must be at least %v, not %v; give it a unit, as in 30*time.Second", minTTL, ttl)
	case ttl > maxDuration:
		return fmt.Sprintf("a TTL must be at most 100 years, not %v", ttl)
	}
	return ""
}

// ttlMicros rounds up: a key is never gone early.
func ttlMicros(ttl time.Duration) uint64 {
	return uint64((ttl + time.Microsecond - 1) / time.Microsecond)
}
