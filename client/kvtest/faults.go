package kvtest

import (
	"bytes"
	"errors"
	"strings"
	"sync"
	"time"

	kvv1 "github.com/ringfort/ringfort/api/kv/v1"
	"github.com/ringfort/ringfort/client"
	"github.com/ringfort/ringfort/internal/kverr"
)

// Kind is the type of a request as the server receives it.
type Kind uint8

// These are the kinds of request. GetMany, PutMany and DeleteMany send one request per key.
const (
	AnyKind Kind = 0
	Get     Kind = 1 // also sent by TTL, GetAtomic and Update
	Put     Kind = 2
	Delete  Kind = 3 // also sent by DeleteRange, in addition to Scan
	Add     Kind = 4
	Expire  Kind = 5 // also sent by Persist
	Txn     Kind = 6 // also sent by Batch, Update, GetAtomic on busy keys, Add with WithTTL, and Expire or Persist with IfVersion
	Scan    Kind = 7 // one, or one per shard in slot order; also sent by List, Count and DeleteRange
	Watch   Kind = 8 // one per watch, and another whenever some of its shards resume
)

// The numbers are those of the wire.
const (
	_ = uint(Get) - uint(kvv1.OperationKind_OPERATION_KIND_GET)
	_ = uint(kvv1.OperationKind_OPERATION_KIND_GET) - uint(Get)
	_ = uint(Txn) - uint(kvv1.OperationKind_OPERATION_KIND_TXN)
	_ = uint(kvv1.OperationKind_OPERATION_KIND_TXN) - uint(Txn)
)

// Forever, as the value of [Match.Times], keeps a fault active until [Fault.Lift] is
// called.
const Forever = -1

// Match selects the requests that a fault applies to. A request must match every field that
// is set, so the zero Match selects the next request of any kind. Each automatic retry by
// the client counts as a new request.
type Match struct {
	Kind Kind
	// Key and Prefix match the key of the request. A transaction matches if any of its keys
	// does. A scan or watch matches if its range could contain a matching key.
	Key    string
	Prefix string
	// Times is the number of requests that the fault applies to. 0 means one request, and
	// Forever means all.
	Times int
}

// Fault is a handle to an injected fault. It is safe for concurrent use.
type Fault struct {
	faults *faults
	match  Match
	left   int // under faults.mu, as hits; negative for ever

	refusal *kvv1.Answer  // FailNext: an answer with an error
	delay   time.Duration // Delay
	drop    bool          // DropReply

	hits   int
	lifted chan struct{} // closed by Lift
	once   sync.Once
}

// Hits returns the number of requests that the fault has been applied to.
func (f *Fault) Hits() int {
	f.faults.mu.Lock()
	defer f.faults.mu.Unlock()
	return f.hits
}

// Lift removes the fault. Requests that it is delaying continue immediately.
func (f *Fault) Lift() {
	f.faults.mu.Lock()
	f.left = 0
	f.faults.mu.Unlock()
	f.once.Do(func() { close(f.lifted) })
}

// faults are those of a server, in the order in which they were set up.
type faults struct {
	mu  sync.Mutex
	all []*Fault
}

func (fs *faults) add(f *Fault) *Fault {
	f.faults, f.left, f.lifted = fs, f.match.Times, make(chan struct{})
	if f.left == 0 {
		f.left = 1
	}
	fs.mu.Lock()
	defer fs.mu.Unlock()
	fs.all = append(fs.all, f)
	return f
}

// injected is what happens to a request: at most one fault of each sort, the first that was
// set up.
type injected struct {
	refusal *kvv1.Answer
	delay   *Fault
	drop    bool
}

// inject decides about a request that has come.
func (fs *faults) inject(kind Kind, fits func(*Match) bool) (s injected) {
	fs.mu.Lock()
	defer fs.mu.Unlock()
	for _, f := range fs.all {
		taken := f.refusal != nil && s.refusal != nil || f.delay != 0 && s.delay != nil || f.drop && s.drop
		if f.left == 0 || taken || f.match.Kind != AnyKind && f.match.Kind != kind || !fits(&f.match) {
			continue
		}
		f.hits++
		if f.left > 0 {
			f.left--
		}
		switch {
		case f.refusal != nil:
			s.refusal = f.refusal
		case f.drop:
			s.drop = true
		default:
			s.delay = f
		}
	}
	return s
}

func (m *Match) fitsKey(key []byte) bool {
	return (m.Key == "" || m.Key == string(key)) && strings.HasPrefix(string(key), m.Prefix)
}

// fitsOp reports whether an operation has a key that fits.
func (m *Match) fitsOp(op *kvv1.Operation) bool {
	if op.GetTxn() == nil {
		return m.fitsKey(op.GetKey())
	}
	for _, c := range op.GetTxn().GetCompares() {
		if m.fitsKey(c.GetKey()) {
			return true
		}
	}
	for _, leaves := range [][]*kvv1.Leaf{op.GetTxn().GetThen(), op.GetTxn().GetOtherwise()} {
		for _, l := range leaves {
			if m.fitsKey(l.GetKey()) {
				return true
			}
		}
	}
	return false
}

// fitsRange reports whether a key that fits could lie in [from, to).
func (m *Match) fitsRange(from, to []byte) bool {
	before := func(key string) bool { return len(to) == 0 || key < string(to) }
	if m.Key != "" {
		return strings.HasPrefix(m.Key, m.Prefix) && m.Key >= string(from) && before(m.Key)
	}
	return before(m.Prefix) && (bytes.HasPrefix(from, []byte(m.Prefix)) || m.Prefix >= string(from))
}

// kinds are the errors that FailNext can have a node say. What wraps another one
// stands before it.
var kinds = []struct {
	is   error
	kind kverr.Kind
}{
	{client.ErrInDoubt, kverr.OutcomeUnknown},
	{client.ErrCrossSlot, kverr.CrossSlot},
	{client.ErrTooLarge, kverr.TooLarge},
	{client.ErrInvalid, kverr.Invalid},
	{client.ErrConditionFailed, kverr.CondFailed},
	{client.ErrNotANumber, kverr.NotANumber},
	{client.ErrWrongType, kverr.WrongType},
	{client.ErrOverflow, kverr.Overflow},
	{client.ErrCompacted, kverr.Compacted},
	{client.ErrUnavailable, kverr.Unavailable},
	{client.ErrOverloaded, kverr.Overloaded},
	{client.ErrNoSpace, kverr.NoSpace},
	{client.ErrTimeout, kverr.Deadline},
	{client.ErrExpired, kverr.Expired},
	{client.ErrNotInitialized, kverr.NotInitialized},
	{client.ErrWrongCluster, kverr.WrongCluster},
	{client.ErrFormat, kverr.Format},
	{client.ErrInternal, kverr.Internal},
}

// refusalOf is the answer with an error of the client's; false for one that no node
// says.
func refusalOf(err error) (*kvv1.Answer, bool) {
	for _, k := range kinds {
		if !errors.Is(err, k.is) {
			continue
		}
		a := &kvv1.Answer{Error: &kvv1.Error{Kind: kvv1.ErrorKind(k.kind), Message: "error injected by the test", NodeId: nodeID}}
		a.Error.QuotaExceeded = errors.Is(err, client.ErrQuotaExceeded)
		a.Error.NotPrimary = errors.Is(err, client.ErrNotPrimary)
		a.Error.ReusedId = errors.Is(err, client.ErrReusedID)
		if e, ok := errors.AsType[*client.Error](err); ok {
			a.Error.RetryAfterUs = uint64(max(0, e.RetryAfter.Microseconds()))
			a.Found, a.Version = e.Exists, e.Version
		}
		return a, true
	}
	return nil, false
}

// FailNext rejects the next request that matches m with err, without executing it. err must
// be one of the Err variables of package client, or a [*client.Error] of such a Kind, whose
// RetryAfter, Exists and Version fields are passed to the client. ErrNotFound, ErrCanceled,
// ErrClosed, ErrDenied and ErrUnauthenticated cannot be injected and fail the test.
//
// The client handles the error as it would in production. It retries after ErrUnavailable,
// ErrOverloaded, ErrTimeout and ErrInDoubt, so the caller sees these only if the fault
// lasts for the whole call or, for ErrInDoubt, if the write has no request ID. It retries
// ErrExpired once with a new ID. It returns all other errors immediately.
func (s *Server) FailNext(m Match, err error) *Fault {
	s.t.Helper()
	refusal, ok := refusalOf(err)
	if !ok {
		s.t.Fatalf("kvtest: FailNext: this kind of error cannot be injected: %v", err)
	}
	return s.faults.add(&Fault{match: m, refusal: refusal})
}

// Delay holds the next request that matches m for d, or until the fault is lifted, before
// executing it. Later requests can overtake it, as they can on a real node. If the caller's
// deadline has passed by then, the request is not executed.
//
// Like the timeouts of callers, d is measured by package time, even with [WithVirtualTime].
func (s *Server) Delay(m Match, d time.Duration) *Fault {
	s.t.Helper()
	if d <= 0 {
		s.t.Fatalf("kvtest: Delay: the duration must be positive, not %v", d)
	}
	return s.faults.add(&Fault{match: m, delay: d})
}

// DropReply executes the next request that matches m and then breaks the connection instead
// of responding. A scan breaks before its first page, and a watch breaks in place of its
// first change.
//
// The client reconnects and retries the requests that were in flight. The shard recognizes
// a retried write by its request ID and returns the original result with Repeated set. A
// write made with [client.WithoutRequestID] fails with [client.ErrInDoubt].
func (s *Server) DropReply(m Match) *Fault { return s.faults.add(&Fault{match: m, drop: true}) }
