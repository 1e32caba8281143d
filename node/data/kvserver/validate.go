package kvserver

import (
	"context"
	"math"
	"time"

	kvv1 "github.com/ringfort/ringfort/api/kv/v1"
	"github.com/ringfort/ringfort/internal/database"
	"github.com/ringfort/ringfort/internal/kverr"
	"github.com/ringfort/ringfort/internal/restoring"
	"github.com/ringfort/ringfort/raftstore/state"
	"github.com/ringfort/ringfort/raftstore/state/kvop"
	"github.com/ringfort/ringfort/shardmap"
)

// requestBatch is operations that are routed together: a frame, or a piece of one
// that is too long, or a unary call.
type requestBatch struct {
	ops       []*kvv1.Operation
	caller    *caller
	owner     state.Owner // of their request ids
	arrived   time.Time
	latest    time.Time // no work after this, whatever the operations say; zero for no bound
	estimate  int       // what a read was charged with beside its key
	responder responder
	leases    *streamLeases // nil unless the operations may ask for cache leases
	parked    *parkedWrites // nil for a unary call
	ordered   bool          // the writes of a shard stay in one entry
	onlyCheap bool          // see ServeCheapBatch
	overLimit *kvv1.Error   // if set, the user's limits have refused all of the operations
}

// responder takes the answers of a request batch, one delivery for each shard batch, in
// any order. It must not block and may be called from a group's apply loop.
type responder interface{ deliver(delivery) }

// caller is what a stream's hello and frame say for all its operations.
type caller struct {
	client     state.ClientID
	named      bool // client is set
	lowestOpen uint64
	bulk       bool // its operations do not count as the activity of clients
	port       bool // a node has assigned the request ids, for its HTTP or Redis port
}

// groupByShard checks every operation of a batch and groups them by shard (K2).
func (s *Server) groupByShard(ctx context.Context, p *routing, in requestBatch) {
	now := time.Now()
	stopped := s.stopped()
	for i, op := range in.ops {
		deadline := in.deadline(op)
		var err error
		switch {
		case stopped:
			err = s.stopping()
		case !deadline.After(now):
			err = errTimeOver
		default:
			err = s.check(ctx, op, in.caller)
		}
		if err != nil {
			p.refuse(i, err, redirect{})
			continue
		}
		slot := shardmap.SlotOf(kvop.Key(op))
		t, err := s.route(p, op, slot)
		if err != nil {
			p.refuse(i, err, redirect{shard: shardmap.ShardID(op.Shard), slot: slot})
			continue
		}
		t.add(i, op, in.estimate, deadline)
	}
	for i := range p.shards {
		p.shards[i].fullQuotas = s.fullQuotas.Load()
		refuseForQuotas(p, &p.shards[i], in)
		refuseForSpace(p, &p.shards[i], in)
	}
}

// dispatch hands each shard those of its writes and reads that were admitted since,
// and answers the refused ones that may be answered.
func (s *Server) dispatch(p *routing, in requestBatch) {
	for i := range p.shards {
		s.submitShard(&p.shards[i], in)
	}
	s.refuse(p.refused[p.answered:p.answerable], in)
	p.answered = p.answerable
}

// admitAll admits everything: a unary call is admitted before it is routed.
func (p *routing) admitAll() {
	for i := range p.shards {
		t := &p.shards[i]
		t.admitted = progress{len(t.writes), len(t.reads)}
	}
	p.answerable = len(p.refused)
}

var errTimeOver = kverr.New(kverr.Deadline, "the deadline expired before the operation started")

// deadline is when work for op must not begin any more, in absolute time.
func (in *requestBatch) deadline(op *kvv1.Operation) time.Time {
	left := DefaultTimeLeft
	if in.ordered { // Its sender has chosen the deadline, which is longer than the default on slow disks.
		left = MaxTimeLeft
	}
	if op.TimeLeftUs > 0 {
		left = time.Duration(min(op.TimeLeftUs, uint64(MaxTimeLeft/time.Microsecond))) * time.Microsecond
	}
	at := in.arrived.Add(left)
	if !in.latest.IsZero() && in.latest.Before(at) {
		return in.latest
	}
	return at
}

// requestBytes is what an operation is charged with until its group answered.
func requestBytes(op *kvv1.Operation, estimate int) int {
	n := opOverhead + len(op.Key) + len(op.Value) + txnBytes(op.Txn)
	if op.Kind == kvv1.OperationKind_OPERATION_KIND_GET {
		n += estimate
	}
	return n
}

const valueTooLarge = "the value has %d bytes; at most %d are allowed (--max-value-bytes)"

// check refuses what can never succeed as it stands, and what is not allowed.
func (s *Server) check(ctx context.Context, op *kvv1.Operation, c *caller) error {
	var verb Verb
	switch op.Kind {
	case kvv1.OperationKind_OPERATION_KIND_GET:
		verb = VerbGet
		if err := checkLevel(op.Level, op.MaxAgeUs, op.MinVersion); err != nil {
			return err
		}
	case kvv1.OperationKind_OPERATION_KIND_PUT:
		verb = VerbPut
	case kvv1.OperationKind_OPERATION_KIND_DELETE:
		verb = VerbDelete
		if op.Condition == kvop.IfWrittenBy && c != &bulkCaller {
			return kverr.New(kverr.Invalid, "condition %d is not supported by this node", op.Condition)
		}
	case kvv1.OperationKind_OPERATION_KIND_ADD:
		verb = VerbAdd
	case kvv1.OperationKind_OPERATION_KIND_EXPIRE:
		verb = VerbExpire
	case kvv1.OperationKind_OPERATION_KIND_TXN:
		verb = VerbTxn
	case kindCollection:
		verb = VerbPut
	default:
		return kverr.New(kverr.Invalid, "operation kind %d is not known to this node", op.Kind)
	}
	if err := s.admitRanges(op.Txn); err != nil {
		return err
	}
	sizes := s.sizes.Load().Limits
	key, maxKey := kvop.Key(op), sizes.KeyLimit(op.Kind)
	switch {
	case op.Prepaid && !c.port:
		return kverr.New(kverr.Invalid, "only nodes may set prepaid")
	case len(key) == 0:
		return kverr.New(kverr.Invalid, "the key is empty")
	case len(key) > maxKey && len(database.Key(key)) > maxKey:
		return kverr.New(kverr.TooLarge, "the key has %d bytes; at most %d are allowed", len(database.Key(key)), maxKey)
	case kvop.IsCommand(op) && op.Txn == nil: // see below
	case len(op.Value) > sizes.MaxValueBytes:
		return kverr.New(kverr.TooLarge, valueTooLarge, len(op.Value), sizes.MaxValueBytes)
	case len(op.Value) > 0 && verb != VerbPut:
		return kverr.New(kverr.Invalid, "%s operations must not have a value", verb)
	case op.Txn != nil && verb != VerbTxn: // what it touches would not be what is authorized
		return kverr.New(kverr.Invalid, "%s operations must not have a transaction", verb)
	}
	if op.Txn != nil || kvop.IsCommand(op) {
		sizes = s.withElementLimit(sizes)
		if err := checkCommand(op, sizes); err != nil {
			return err
		}
	}
	if verb != VerbGet {
		if err := checkRequest(op, c); err != nil {
			return err
		}
		if err := sizes.Check(op); err != nil {
			return nameField(op, err)
		}
		if !c.port { // in Redis, a time in 1970 is a way to delete a key
			if err := checkExpiryUnit(op); err != nil {
				return err
			}
		}
	}
	if op.RestoreFence != 0 {
		if err := s.checkFenced(op); err != nil {
			return err
		}
		ctx = restoring.Received(ctx, op.RestoreFence)
	}
	if err := checkMarkedKeys(ctx, op); err != nil {
		return err
	}
	if err := s.checkNamespaces(op); err != nil {
		return err
	}
	if s.opts.Authorize == nil {
		return nil
	}
	if verb == VerbTxn {
		return s.authorizeTxn(ctx, op.Txn)
	}
	if op.Kind == kindCollection {
		return s.authorizeCommand(ctx, key, op.Value)
	}
	// An owner needs conditions to delete its key, so it must be able to read from the start.
	return s.authorize(ctx, verb, key, op.WantPrevious || op.Condition != kvv1.Condition_CONDITION_NONE || len(op.Owner) > 0)
}

// authorize asks for what an operation does to its key, and for a get too if its answer
// tells what there was: every add and expire does, and a write that asks.
func (s *Server) authorize(ctx context.Context, verb Verb, key []byte, asks bool) error {
	err := s.opts.Authorize(ctx, verb, key)
	if err != nil || !asks && verb != VerbAdd && verb != VerbExpire {
		return err
	}
	return s.opts.Authorize(ctx, VerbGet, key)
}

// authorizeTxn asks for each compare, which reads, and each leaf.
func (s *Server) authorizeTxn(ctx context.Context, t *kvv1.Txn) error {
	for _, c := range t.Compares {
		if kvop.IsRange(c) {
			if err := s.authorizeKeyRange(ctx, c.Range); err != nil {
				return err
			}
		} else if err := s.opts.Authorize(ctx, VerbGet, c.GetKey()); err != nil {
			return err
		}
	}
	for _, leaves := range [][]*kvv1.Leaf{t.Then, t.Otherwise} {
		for _, l := range leaves {
			if l.GetKind() == kindCollection {
				if err := s.authorizeCommand(ctx, l.Key, l.Value); err != nil {
					return err
				}
			} else if err := s.authorize(ctx, verbOf[l.GetKind()], l.GetKey(), l.GetIfPresent() || l.GetWantPrevious()); err != nil {
				return err
			}
		}
	}
	return nil
}

var verbOf = map[kvv1.OperationKind]Verb{
	kvv1.OperationKind_OPERATION_KIND_GET:    VerbGet,
	kvv1.OperationKind_OPERATION_KIND_PUT:    VerbPut,
	kvv1.OperationKind_OPERATION_KIND_DELETE: VerbDelete,
	kvv1.OperationKind_OPERATION_KIND_ADD:    VerbAdd,
	kvv1.OperationKind_OPERATION_KIND_EXPIRE: VerbExpire,
}

// checkRequest refuses a write whose identity is incomplete.
func checkRequest(op *kvv1.Operation, c *caller) error {
	switch {
	case len(op.ClientId) != 0 && len(op.ClientId) != len(c.client):
		return kverr.New(kverr.Invalid, "client_id is %d bytes long; it must be 16 bytes or empty", len(op.ClientId))
	case op.Number == 0:
		return nil
	case len(op.ClientId) == 0 && !c.named:
		return kverr.New(kverr.Invalid, "a write with a request number requires a client_id")
	case op.NotAfterUs == 0:
		return kverr.New(kverr.Invalid, "a write with a request number requires not_after_us")
	case !c.port && c.clientOf(op).ForIdempotency():
		return kverr.New(kverr.Invalid, "client_id %q is reserved for the HTTP port; use 16 random bytes", c.clientOf(op)[:])
	}
	return nil
}

func (c *caller) clientOf(op *kvv1.Operation) *state.ClientID {
	if len(op.ClientId) == 0 {
		return &c.client
	}
	return (*state.ClientID)(op.ClientId)
}

// ownerOf returns the owner of the request ids that a caller sends.
func (s *Server) ownerOf(ctx context.Context) state.Owner {
	if s.opts.User == nil {
		return state.NoOwner
	}
	return state.OwnerOf(s.opts.User(ctx))
}

// request is the identity of a write that passed checkRequest.
func (c *caller) request(op *kvv1.Operation, owner state.Owner) state.RequestID {
	if op.Number == 0 {
		return state.RequestID{}
	}
	id := state.RequestID{Client: c.client, Owner: owner, Number: op.Number, LowestOpen: c.lowestOpen, NotAfter: op.NotAfterUs}
	if len(op.ClientId) != 0 {
		id.Client, id.LowestOpen = state.ClientID(op.ClientId), op.LowestOpen
	}
	return id
}

// maxAgeMicros is the longest age that a read may ask for: what fits a duration.
const maxAgeMicros = uint64(math.MaxInt64 / time.Microsecond)

// checkLevel refuses what no read can mean. A session's version above what the shard
// has given out is none of that: a token of 64 parts names the newest of several
// shards for each of them. The group serves it as far as the leader is.
func checkLevel(level kvv1.ReadLevel, ageMicros, least uint64) error {
	switch {
	case level < 0 || level > kvv1.ReadLevel_READ_LEVEL_ANY:
		return kverr.New(kverr.Invalid, "consistency level %d is not known to this node", level)
	case level == kvv1.ReadLevel_READ_LEVEL_SESSION && least > state.MaxVersion:
		return kverr.New(kverr.Invalid, "min_version is %d, which exceeds the highest possible version", least)
	case ageMicros > maxAgeMicros:
		return kverr.New(kverr.Invalid, "max_age_us is %d, which is out of range", ageMicros)
	}
	return nil
}
