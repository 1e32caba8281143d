package client

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"sync/atomic"
	"time"

	kvv1 "github.com/ringfort/ringfort/api/kv/v1"
	"github.com/ringfort/ringfort/client/internal/leasing"
	"github.com/ringfort/ringfort/client/internal/readcache"
	"github.com/ringfort/ringfort/internal/database"
	"github.com/ringfort/ringfort/shardmap"
)

// instant is a reading of the client's own monotonic clock: the time since Open.
type instant = time.Duration

// identity is what makes a write repeatable.
type identity uint8

const (
	identityNumbered identity = iota // a number of this client's
	identityGiven                    // the application's, by WithRequestID
	identityNone                     // never sent again once it may have been applied
)

// call is one operation of one caller, from its start to its only answer.
//
// It belongs to the goroutine of its driver. While an attempt is under way (from
// conn.submit until the driver gets it back) the connection's mutex guards all of try and
// the fields that a frame is built from. A call has at most one attempt under way, so try
// can be part of it.
type call struct {
	// The request. key is the call's own copy; value is the caller's slice and is
	// read only until the attempt has been put into a frame.
	verb     verb
	key      []byte
	value    []byte
	slot     shardmap.Slot
	delta    int64     // of an add
	txn      *kvv1.Txn // immutable
	txnBytes int
	deadline instant
	*params  // shared by the calls of one method; never nil, and not changed once they run
	// Of a read: the version that the answer must reflect, at the level Session, and
	// the version whose value the client has already.
	minVersion, knownVersion uint64
	floor                    uint64          // of a get with together: a version of its shard from before all gets of its round
	leasePrefix              *leasing.Prefix // not nil if the read asks for a cache lease
	leaseResult              LeaseResult
	spreadable               bool // a follower may serve it while the leader is busy

	multiSlot bool // txn has keys in several slots; key is one of the lowest slot
	readOnly  bool // txn changes nothing, so it needs no request id and is never in doubt

	// Identity of a numbered write, set when it is put into a frame. notAfter
	// stays the same for all attempts under one number: with a later one on a
	// late copy, that copy could be applied after the record of the first is gone.
	number   requestNumber
	notAfter uint64

	attempts int  // times put into a frame
	inDoubt  bool // some attempt may have been applied
	renewed  bool // was answered Expired before, and had its time renewed

	live   bool // an attempt is under way
	stream bool // it only stands for a scan, check or hold, which followers serve too

	overdue []sentAttempt // of a write: attempts that timed out, but may still be answered

	// How the next attempt is placed.
	timeouts         int     // attempts given up because no answer came
	quickRetries     int     // retries without a pause since the last pause
	backoffs         int     // waits so far
	refusals         int     // refusals in a row that the same node would repeat
	nextReplica      int     // rotates through the replicas
	avoid            *conn   // who refused or failed last
	unreachableSince instant // since when no node can be reached; 0: one can
	waiting          bool    // until wake
	wake             instant
	// The term of the leader known when it began to wait: it goes on at once when a later one is
	// heard of, unless the server asked for the pause.
	leaderTerm uint64
	patient    bool

	lastErr  error // last thing that went wrong
	lastNode *conn

	// The end: answer or err.
	finished bool
	answer   *kvv1.Answer
	err      error

	try attempt
}

// isWrite reports whether the call goes through the shard's log.
func (c *call) isWrite() bool { return c.verb.isWrite() }

// hasEffect reports whether it matters how often the call is applied.
func (c *call) hasEffect() bool { return c.isWrite() && !c.readOnly }

// attempt is one try of a call at one node.
type attempt struct {
	owner    *driver
	conn     *conn
	shard    shardmap.ShardID // 0: sent without a route
	arcEpoch uint64
	route    *route
	leader   *leaderHint // the hint that it followed, if any
	// busyLeader is set if the attempt was placed among this leader and its followers.
	busyLeader *conn

	stage      stage
	relay      bool          // the leader is out of reach, so a follower should serve or forward it
	id         uint64        // on the stream, when sent
	at         instant       // when queued, then when sent
	boot       time.Duration // by the cache's clock: before it was sent
	queue      *shardQueue   // of its shard, at the connection
	cost       int           // what it is charged with, when sent
	prev, next *call         // in the queue

	event  event
	cause  error
	answer *kvv1.Answer
	lease  *readcache.Lease // that came with the answer
}

// stage is how far an attempt has come.
type stage uint8

const (
	stageNone   stage = iota // not under way: the driver has it
	stageQueued              // waits at a connection; certainly not applied
	stageSent                // put into a frame; it may be applied
)

// event is how an attempt ended.
type event uint8

const (
	eventAnswered   event = iota + 1 // the node answered
	eventRerouted                    // not sent: a better place is known by now
	eventUnsent                      // not sent: the connection cannot take it
	eventUnanswered                  // sent, but no answer will come or be waited for
)

// callQueue is a list of calls, linked through their attempts: first in, first out. A call
// can also be removed from the middle.
type callQueue struct {
	head, tail *call
	count      int
}

func (q *callQueue) push(c *call) {
	c.try.prev, c.try.next = q.tail, nil
	if q.tail == nil {
		q.head = c
	} else {
		q.tail.try.next = c
	}
	q.tail = c
	q.count++
}

func (q *callQueue) remove(c *call) {
	if c.try.prev == nil {
		q.head = c.try.next
	} else {
		c.try.prev.try.next = c.try.next
	}
	if c.try.next == nil {
		q.tail = c.try.prev
	} else {
		c.try.next.try.prev = c.try.prev
	}
	c.try.prev, c.try.next = nil, nil
	q.count--
}

func (q *callQueue) pop() *call {
	c := q.head
	if c != nil {
		q.remove(c)
	}
	return c
}

func (c *call) fill(client *Client, v verb, key string, value []byte) {
	if c.params == nil {
		c.params = new(params)
	}
	c.verb, c.value, c.knownVersion = v, value, c.ifNotVersion
	err := client.limits.check(v, v, key, value)
	if err == nil && (c.used != 0 || c.problem != "") {
		if problem := c.params.check(v); problem != "" {
			err = invalid(v.String(), key, "%s", problem)
		}
	}
	if err != nil {
		c.fail(err)
		return
	}
	c.key = append(c.key[:0], key...)
}

// fail ends a call before anything was sent.
func (c *call) fail(err *Error) { c.finished, c.err = true, err }

func (c *call) item(key string) (Item, error) {
	a := c.answer
	if !a.GetFound() {
		return Item{Key: key, Served: c.served()}, c.notFound(key)
	}
	item := Item{
		Key: key, Value: a.GetValue(), Version: a.GetVersion(), Expires: shardInstant(a.GetExpiresUs()),
		Ephemeral: a.GetEphemeral(), NotModified: a.GetNotModified(), Served: c.served(),
	}
	item.describe(a.GetCollection())
	return item, nil
}

// written reads the answer of a put or delete.
func (c *call) written() DeleteResult {
	a := c.answer
	return DeleteResult{
		Version: a.GetVersion(), Repeated: a.GetRepeated(),
		Previous: previousItem(c.key, a.GetPrevious()), PreviousLost: c.previous && a.GetDetailDropped(),
	}
}

func (c *call) notFound(key string) *Error {
	return &Error{Op: c.verb.String(), Key: key, Kind: ErrNotFound}
}

// served tells where the call's answer came from.
func (c *call) served() Served {
	s := Served{By: servedBy(c.answer.GetServedBy()), ShardVersion: c.answer.GetShardVersion(), Lease: c.leaseResult}
	if name := c.lastNode.known.Load(); name != nil {
		s.Node = string(*name)
	}
	return s
}

func servedBy(by kvv1.ServedBy) ServedBy {
	switch by {
	case kvv1.ServedBy_SERVED_BY_LEADER:
		return ServedByLeader
	case kvv1.ServedBy_SERVED_BY_FORWARD:
		return ServedByForward
	case kvv1.ServedBy_SERVED_BY_FOLLOWER:
		return ServedByFollower
	case kvv1.ServedBy_SERVED_BY_REPLICA:
		return ServedByReplica
	}
	return ServedUnknown
}

func previousItem[K string | []byte](key K, p *kvv1.Previous) *Item {
	if !p.GetFound() {
		return nil
	}
	return &Item{
		Key: string(key), Value: p.GetValue(), Version: p.GetVersion(), Expires: shardInstant(p.GetExpiresUs()),
		Ephemeral: p.GetEphemeral(),
	}
}

// shardInstant is a shard time as other programs write times; 0 is the zero time.
func shardInstant(us uint64) time.Time {
	if us == 0 {
		return time.Time{}
	}
	return time.UnixMicro(int64(us))
}

// verb is a method of the client, as its caller knows it.
type verb uint8

const (
	verbGet verb = iota
	verbTTL
	verbPut
	verbDelete
	verbAdd
	verbExpire
	verbPersist
	verbTxn
	verbBatch
	verbScan
	verbList
	verbCount
	verbDeleteRange
	verbWatch
	verbUpdate
	verbCommand
	verbView
	verbSnapshot
	verbBegin
)

// verbs has each verb's name in errors, its kind on the wire, and the options that it
// takes.
var verbs = [...]struct {
	name   string
	kind   kvv1.OperationKind
	allows optionSet
}{
	verbGet:         {"get", kvv1.OperationKind_OPERATION_KIND_GET, optReads | optIfNotVersion | optWithoutCache | optExplain | optAnyType | optReadTimeout | optLeaseIfPresent | optPiecewise},
	verbTTL:         {"ttl", kvv1.OperationKind_OPERATION_KIND_GET, optReads&^optKeysOnly | optExplain},
	verbPut:         {"put", kvv1.OperationKind_OPERATION_KIND_PUT, optWrites | optCondition | optExpiry | optPrevious},
	verbDelete:      {"delete", kvv1.OperationKind_OPERATION_KIND_DELETE, optWrites | optCondition | optPrevious},
	verbAdd:         {"add", kvv1.OperationKind_OPERATION_KIND_ADD, optWrites | optExpiry},
	verbExpire:      {"expire", kvv1.OperationKind_OPERATION_KIND_EXPIRE, optWrites | optCondition},
	verbPersist:     {"persist", kvv1.OperationKind_OPERATION_KIND_EXPIRE, optWrites | optCondition},
	verbTxn:         {"txn", kvv1.OperationKind_OPERATION_KIND_TXN, optWrites | optCrossSlot},
	verbBatch:       {"batch", kvv1.OperationKind_OPERATION_KIND_TXN, optWrites},
	verbScan:        {"scan", 0, optReads | optAnyType | optPiecewise},
	verbList:        {"list", 0, optReads | optAnyType | optPiecewise},
	verbCount:       {"count", 0, optReads&^optKeysOnly | optPiecewise},
	verbDeleteRange: {"delete range", 0, 0},
	verbWatch:       {"watch", 0, optKeysOnly | optReplica | optAnyType},
	verbUpdate:      {"update", 0, optIdentity | optSession | optCrossSlot | optExplain | optConsistentReads},
	verbCommand:     {"command", kvv1.OperationKind_OPERATION_KIND_COLLECTION, 0},
	verbView:        {"view", 0, optSession | optExplain | optConsistentReads},
	verbSnapshot:    {"snapshot", 0, 0},
	verbBegin:       {"transaction", 0, optIdentity | optSession | optCrossSlot | optExplain | optConsistentReads},
}

func (v verb) String() string { return verbs[v].name }

// isWrite reports whether the verb's operation may change something.
func (v verb) isWrite() bool { return v > verbTTL }

// The limits of a node whose hello names none, in bytes.
const (
	defaultMaxKey   = 4 << 10
	defaultMaxValue = 1 << 20
	defaultMaxFrame = defaultMaxValue + defaultMaxKey + operationOverhead
	// valueCeiling is the most that a node can be set to take.
	valueCeiling = 8 << 20
)

// limits are the sizes that the servers enforce, as a node last announced them. Checking
// them here saves sending a megabyte to learn that it is too much.
type limits struct{ key, value, frame atomic.Int64 }

// init allows, until there is a hello, what some node might take: checkSizes comes back to it.
func (l *limits) init() {
	l.key.Store(defaultMaxKey)
	l.value.Store(valueCeiling)
	l.frame.Store(valueCeiling + defaultMaxKey + operationOverhead)
}

// announcedLimits is a node's hello, or its later notice that the limits have changed.
type announcedLimits interface {
	GetMaxKeyBytes() uint32
	GetMaxValueBytes() uint32
	GetMaxFrameBytes() uint32
}

func (l *limits) adopt(h announcedLimits) {
	l.key.Store(cmp.Or(int64(h.GetMaxKeyBytes()), defaultMaxKey))
	l.value.Store(cmp.Or(int64(h.GetMaxValueBytes()), defaultMaxValue))
	l.frame.Store(cmp.Or(int64(h.GetMaxFrameBytes()), defaultMaxFrame))
}

// commandFrame has room for the largest element of a collection in a transaction with its key. Nodes
// accept such a frame, whichever limit they announce.
const commandFrame = 14<<20 + 64<<10

// frameLimit returns the largest frame that a call may need. A restore must be able to write any element.
func (c *Client) frameLimit(of *call) int {
	limit := int(c.limits.frame.Load())
	if !beginsWithCommand(of.txn) {
		return limit
	}
	return max(limit, commandFrame)
}

func beginsWithCommand(txn *kvv1.Txn) bool {
	return len(txn.GetThen()) > 0 && txn.Then[0].GetKind() == verbs[verbCommand].kind
}

// keyLimit returns the longest key that an operation may name. A node's limit applies only to
// operations that can create a key, so keys written under a higher limit remain accessible.
func (l *limits) keyLimit(op verb) int64 {
	if op == verbPut || op == verbAdd {
		return l.key.Load()
	}
	return defaultMaxKey
}

// check returns nil, or why operation op of a call can never succeed. The call's verb v differs
// from op in a transaction.
func (l *limits) check(v, op verb, key string, value []byte) *Error {
	switch maxKey, maxValue := l.keyLimit(op), l.value.Load(); {
	case key == "":
		return invalid(v.String(), "", "the key is empty; a key has 1 to %d bytes", maxKey)
	case int64(len(database.Key(key))) > maxKey: // a restore writes stored keys
		return tooLarge(v, key, "the key has %d bytes, the limit is %d", len(key), maxKey)
	case int64(len(value)) > maxValue && op != verbCommand: // the nodes apply the limit to each element
		return tooLarge(v, key, "the value has %d bytes, the limit is %d", len(value), maxValue)
	}
	return nil
}

// checkSizes ends calls that are too large for the nodes. Until one has said how much it takes,
// those above the defaults wait for it.
func (d *driver) checkSizes(ctx context.Context) {
	limits := &d.client.limits
	for _, c := range d.calls {
		if c.finished || frameCost(c) <= defaultMaxValue {
			continue
		}
		d.limit(ctx)
		err := d.client.awaitHello(ctx)
		if err == nil {
			err = limits.check(c.verb, c.verb, string(c.key), c.largestValue())
		}
		if size, limit := frameCost(c), d.client.frameLimit(c); err == nil && size > limit {
			err = tooLarge(c.verb, string(c.key), "the request has about %d bytes, the limit is %d; nothing was sent, so send less at a time", size, limit)
		}
		if err != nil {
			err.Op, err.Key = c.verb.String(), string(c.key)
			c.fail(err)
		}
	}
}

// largestValue is the call's value, or the largest one in its transaction.
func (c *call) largestValue() []byte {
	largest := c.value
	consider := func(value []byte) {
		if len(value) > len(largest) {
			largest = value
		}
	}
	for _, compare := range c.txn.GetCompares() {
		consider(compare.Value)
	}
	for _, leaf := range slices.Concat(c.txn.GetThen(), c.txn.GetOtherwise()) {
		if leaf.Kind != verbs[verbCommand].kind {
			consider(leaf.Value)
		}
	}
	return largest
}

func tooLarge(v verb, key, format string, args ...any) *Error {
	return &Error{Op: v.String(), Key: key, Kind: ErrTooLarge, Err: fmt.Errorf(format, args...)}
}
