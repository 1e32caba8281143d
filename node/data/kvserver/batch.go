package kvserver

import (
	"errors"
	"time"

	kvv1 "github.com/ringfort/ringfort/api/kv/v1"
	"github.com/ringfort/ringfort/api/wire"
	"github.com/ringfort/ringfort/internal/eviction"
	"github.com/ringfort/ringfort/internal/kverr"
	"github.com/ringfort/ringfort/internal/prefixquota"
	"github.com/ringfort/ringfort/internal/txnsize"
	"github.com/ringfort/ringfort/raftstore/state"
	"github.com/ringfort/ringfort/raftstore/state/kvop"
	"github.com/ringfort/ringfort/raftstore/state/replica"
	"github.com/ringfort/ringfort/raftstore/txn/holds"
	"github.com/ringfort/ringfort/raftstore/txn/locks"
	"github.com/ringfort/ringfort/shardmap"
)

// batch is what the writes and the reads of a shard batch have in common. Operations
// and answers are slabs: a few allocations per batch, none per key.
type batch struct {
	server              *Server
	responder           responder
	shard               shardmap.ShardID
	quota               *shardQuota // nil for a unary call
	arcEpoch            uint64      // that all operations were sent by, 0 if they were not
	arrived             time.Time
	answers             []kvv1.Answer // one per operation, ids set
	charge              int
	failed              [numOps]int       // operations that were refused
	bulk                bool              // as in caller
	explained           bool              // some operation asked for its timing
	leaseWait           time.Duration     // how long a write has waited for cache leases
	holdWait, checkTime time.Duration     // see Timing
	fullQuotas          *prefixquota.Full // as in shardBatch
}

// writeBatch is one replica.Write and its answers.
type writeBatch struct {
	batch
	group  Group
	write  replica.Write
	kinds  [numOps]int   // how many of each
	parked *parkedWrites // of the stream
	turn   *locks.Turn   // nil until it has to wait for a lock
	// deadlines are those of the operations, while the shard has leases or locks. The write has the latest one.
	deadlines    []time.Time
	coordinated  bool // it is a transaction over several slots
	held, holder bool // it waits for a hold, or has one
	inFlight     holds.Write
	credit       eviction.Charge
	lacksCredit  bool // it waits for an eviction
	// refusals are the answers to those operations that turn out not to be retries. If there are any, the
	// batch is only looked up.
	refusals []error
}

// readBatch is one replica.Read and its answers.
type readBatch struct {
	batch
	group   Group
	read    replica.Read
	options []readOptions // by operation; nil when no operation has any
	claims  []leaseClaim
}

// readOptions are what a read asks for beside its class.
type readOptions struct {
	keysOnly bool
	anyType  bool
	together bool
	known    uint64 // the version that the caller has; 0 for none
}

// submitShard gives a shard those of its writes and reads that were admitted since.
// Keys and values are the decoded messages' own; the groups borrow them until Done.
func (s *Server) submitShard(t *shardBatch, in requestBatch) {
	writes, reads := t.writes[t.submitted.writes:t.admitted.writes], t.reads[t.submitted.reads:t.admitted.reads]
	t.submitted = t.admitted
	writes, reads = s.relay(t, writes, in), s.relay(t, reads, in)
	writes, refused := t.separateRefused(writes)
	byHolds := s.separateHeld(writes, in)
	free, charged := s.separateCharged(byHolds[0], in)
	for _, writes := range [...][]int32{free, charged, byHolds[1], refused} {
		for len(writes) > 0 {
			n := writesInOneProposal(writes, in)
			if !in.ordered { // BatchLen has divided those
				n = s.withinCredit(n, func(i int) *kvv1.Operation { return in.ops[writes[i]] })
			}
			s.write(t, writes[:n], in)
			writes = writes[n:]
		}
	}
	t.classify(reads, in)
	for i := range t.classes {
		s.read(t, &t.classes[i], in)
	}
}

func (s *Server) write(t *shardBatch, writes []int32, in requestBatch) {
	n := len(writes)
	s.counters.writes.Add(uint64(n))
	b := &writeBatch{batch: s.newBatch(t, writes, in), group: t.group, parked: in.parked}
	b.write = replica.Write{Ops: make([]state.Op, n), Indivisible: in.ordered, Deadline: t.deadline, Done: b.done}
	b.write.Timeline.Start = in.arrived
	for i, index := range writes {
		op := in.ops[index]
		b.kinds[opOf(op.Kind)]++
		b.write.Ops[i] = kvop.Write(op, in.caller.request(op, in.owner))
		b.write.Ops[i].Request.Fingerprint = fingerprintOf(op, &b.write.Ops[i], &in)
		if o := b.write.Ops[i].KeyOwner; o != nil {
			o.User = in.owner
		}
		if txn := b.write.Ops[i].Txn; txn != nil {
			txn.Locking, txn.RefuseOutdated = lockingOf(op.Txn), op.Txn.GetRefuseOutdated()
		}
		b.write.Ops[i].Chained = in.ordered && i > 0
		b.prepare(i, op)
		b.charge += requestBytes(op, in.estimate)
		if refusal := t.noRoom[index]; refusal != nil {
			b.refusals = append(b.refusals, refusal)
		}
	}
	b.measureMoves()
	if b.coordinated = kvop.SpansSlots(in.ops[writes[0]]); b.coordinated {
		b.write.Deadline = in.deadline(in.ops[writes[0]])
	} else if t.group.Leases().Active() || t.group.Locks().Busy() {
		b.deadlines = make([]time.Time, n)
		for i, index := range writes {
			b.deadlines[i] = in.deadline(in.ops[index])
		}
	}
	if b.refusals != nil {
		b.start(in.ops[writes[0]].Txn)
		return
	}
	s.startAfterHolds(b, writes, in)
}

// start proposes or coordinates the batch. t is the transaction of its first operation, if any.
func (b *writeBatch) start(t *kvv1.Txn) {
	if b.coordinated {
		b.server.coordinate(b, t)
		return
	}
	if b.refusals != nil {
		b.server.answerRefused(b)
		return
	}
	b.proposeOrQueue()
}

func (s *Server) read(t *shardBatch, class *readClass, in requestBatch) {
	n := len(class.ops)
	s.counters.reads.Add(uint64(n))
	if class.spec.Spread && in.onStream() {
		s.load.spreadGets.Add(uint64(n))
	}
	b := &readBatch{batch: s.newBatch(t, class.ops, in), group: t.group}
	b.read = replica.Read{ReadSpec: class.spec, Keys: make([][]byte, n), MaxBytes: s.limits.MaxInFlightBytes, Deadline: t.deadline, Done: b.done}
	b.read.Timeline.Start, b.read.WantTime, b.read.OnlyCheap = in.arrived, in.caller.port, in.onlyCheap
	b.read.WantLocks = in.caller.port
	for i, index := range class.ops {
		op := in.ops[index]
		b.read.Keys[i] = op.Key
		b.prepare(i, op)
		b.charge += requestBytes(op, in.estimate)
		if b.options == nil && (op.KeysOnly || op.AnyType || op.IfNotVersion != 0 || op.Together != 0) {
			b.options = make([]readOptions, n)
		}
		if b.options != nil {
			b.options[i] = readOptions{keysOnly: op.KeysOnly, anyType: op.AnyType, together: op.Together != 0, known: op.IfNotVersion}
			b.read.WantLocks = b.read.WantLocks || op.Together != 0
		}
		if len(op.Value) > 0 {
			if b.read.Commands == nil {
				b.read.Commands, b.read.MaxReplyBytes = make([][]byte, n), int(s.memory.Limit()/replyShare)
			}
			b.read.Commands[i] = op.Value
		}
		if op.WantLease && in.leases != nil {
			b.claims = append(b.claims, leaseClaim{in.leases.claim(t.group, class.spec, op.Key), i, op.LeaseIfPresent})
		}
	}
	b.read.AllowLease = len(b.claims) == 0 // LL6: granting a cache lease needs a round
	t.group.Get(&b.read)
}

func (s *Server) newBatch(t *shardBatch, ops []int32, in requestBatch) batch {
	s.measures.batches.Add(1)
	b := batch{server: s, responder: in.responder, shard: t.shard, quota: t.quota, arrived: in.arrived, answers: make([]kvv1.Answer, len(ops))}
	b.fullQuotas = t.fullQuotas
	b.arcEpoch, b.bulk = in.ops[ops[0]].ArcEpoch, in.caller.bulk
	for _, index := range ops {
		if in.ops[index].ArcEpoch != b.arcEpoch {
			b.arcEpoch = 0
		}
	}
	return b
}

// tellRecord adds the shard's record to the answers if their caller went by another: it has to know
// which slots a shard version holds for.
func (b *batch) tellRecord(rec shardmap.Record) {
	if rec.ArcEpoch == b.arcEpoch || b.quota == nil { // a unary answer has no room for it
		return
	}
	pb := wire.RecordToProto(rec)
	for i := range b.answers {
		if a := &b.answers[i]; a.Error == nil {
			a.Record = pb
		}
	}
}

// done is the Write's Done.
func (b *writeBatch) done(results []state.Result, shardVersion uint64, err error) {
	b.credit.Settle()
	awaitedBy := b.server.holds().Detach(&b.inFlight)
	defer b.server.holds().Finish(awaitedBy) // after blocked writes have been parked
	ops := b.write.Ops
	if err == nil && len(results) != len(ops) {
		err = kverr.New(kverr.OutcomeUnknown, "shard %d answered %d of %d writes", b.shard, len(results), len(ops))
	}
	waitsAsOne := b.write.Indivisible || b.turn != nil
	if err == nil && waitsAsOne && isBlocked(results[0]) {
		b.server.park(b, results[0].Verdict)
		return
	}
	b.turn.End(results)
	if b.retriesAsRecall(err) {
		return
	}
	if err == nil {
		ops, results = b.parkBlocked(results)
	}
	var redirects []redirect
	if err != nil {
		redirects = b.fail(err, func(i int) (Op, []byte) { return writeOp(ops[i].Kind), ops[i].Key })
	} else {
		for i := range results {
			a, r := &b.answers[i], &results[i]
			a.ShardVersion = shardVersion
			if kvop.Answer(a, r) {
				a.ServedBy = kvv1.ServedBy_SERVED_BY_LEADER
				if r.Rewritten > 0 {
					b.chargeRewritten(a, &ops[i], r.Rewritten)
				}
				continue
			}
			redirects = b.refuse(i, b.failureOf(i, r, &ops[i]), writeOp(ops[i].Kind), ops[i].Key, redirects)
		}
		b.tellRecord(b.group.Record())
	}
	if took := b.measure(); len(ops) > 0 {
		b.report(&b.write.Timeline, took, writeOp(ops[0].Kind), ops[0].Key, ops[0].Value)
	}
	b.observe(b, true)
	clear(b.write.Ops) // the borrow is over; other batches of the frame may live on
	if len(ops) > 0 {
		b.responder.deliver(delivery{answers: b.answers, redirects: redirects, quota: b.quota, charge: b.charge})
	}
}

// done is the Read's Done.
func (b *readBatch) done(values []replica.Value, shardVersion uint64, err error) {
	if errors.Is(err, replica.ErrExpensive) { // it is sent again, so it does not count as a failure
		b.responder.deliver(delivery{answers: b.answers, reads: true, expensive: true})
		return
	}
	keys := b.read.Keys
	if err == nil && len(values) != len(keys) {
		err = kverr.New(kverr.Internal, "shard %d answered %d of %d reads", b.shard, len(values), len(keys))
	}
	var redirects []redirect
	if err != nil {
		redirects = b.fail(err, func(i int) (Op, []byte) { return OpGet, keys[i] })
	} else {
		age := kvop.AgeMicros(b.read.Age)
		for i := range values {
			a, v := &b.answers[i], &values[i]
			a.ShardVersion = shardVersion
			var w readOptions
			if b.options != nil {
				w = b.options[i]
			}
			problem := b.typeProblem(a, keys[i], v, w.anyType || w.keysOnly)
			known := v.Found && w.known == v.Version
			switch bare := known || w.keysOnly; {
			case v.WrongShard:
				redirects = b.refuse(i, b.verdict(&state.Result{Verdict: state.WrongShard}, &state.Op{Key: keys[i]}), OpGet, keys[i], redirects)
			case problem != nil:
				redirects = b.refuse(i, problem, OpGet, keys[i], redirects)
			case v.Omitted && !bare: // there is no room for it in the outbox either
				redirects = b.refuse(i, b.server.valueDropped, OpGet, keys[i], redirects)
			default:
				a.Found, a.Version, a.ExpiresUs, a.ServedBy = v.Found, v.Version, v.Expires, servedBy(b.read.Served)
				a.NotModified, a.Ephemeral, a.AgeUs, a.ShardTimeUs = known, v.Ephemeral, age, b.read.ShardTime
				a.LockedMeanwhile = b.read.LockedMeanwhile
				a.Settled = w.together && b.read.Level == replica.Linearizable && !b.read.LockedMeanwhile
				if w.together && !v.Found {
					a.AbsentSince = b.group.AbsentSince(keys[i], shardVersion)
				}
				if !bare {
					a.Value = v.Data
				}
			}
		}
		b.tellRecord(b.read.Record)
	}
	b.settleClaims(values)
	var command []byte
	if len(b.read.Commands) > 0 {
		command = b.read.Commands[0]
	}
	b.report(&b.read.Timeline, b.measure(), OpGet, keys[0], command)
	b.observe(b, false)
	clear(keys)
	clear(b.read.Commands)
	// The group refers to this batch until it has answered all others of its round, which may be thousands.
	answers := b.answers
	b.answers = nil
	b.responder.deliver(delivery{answers: answers, redirects: redirects, quota: b.quota, charge: b.charge, reads: true})
}

func servedBy(by replica.ServedBy) kvv1.ServedBy {
	switch by {
	case replica.ByLeader:
		return kvv1.ServedBy_SERVED_BY_LEADER
	case replica.ByFollower:
		return kvv1.ServedBy_SERVED_BY_FOLLOWER
	case replica.ByReplica:
		return kvv1.ServedBy_SERVED_BY_REPLICA
	}
	return kvv1.ServedBy_SERVED_BY_UNSPECIFIED
}

// measure counts the answers of a batch and returns its time; the refused ones are counted already.
func (b *writeBatch) measure() time.Duration {
	m := &b.server.measures
	failed := 0
	for op, n := range b.kinds {
		if ok := n - b.failed[op]; ok > 0 {
			m.results[op][0].Add(uint64(ok))
		}
		failed += b.failed[op]
	}
	took := m.took(&m.writes, b.arrived, len(b.answers), failed)
	m.answered.Add(1)
	b.recordActivity(&b.server.activity.Writes, failed, took)
	return took
}

// measure counts the answers of a batch and returns its time; the refused ones are counted already.
func (b *readBatch) measure() time.Duration {
	m := &b.server.measures
	if ok := len(b.answers) - b.failed[OpGet]; ok > 0 {
		m.results[OpGet][0].Add(uint64(ok))
	}
	took := m.took(&m.reads, b.arrived, len(b.answers), b.failed[OpGet])
	m.answered.Add(1)
	b.recordActivity(&b.server.activity.Reads, b.failed[OpGet], took)
	return took
}

func writeOp(kind state.OpKind) Op {
	switch kind {
	case state.OpDelete:
		return OpDelete
	case state.OpAdd:
		return OpAdd
	case state.OpExpire:
		return OpExpire
	case state.OpTxn:
		return OpTxn
	case state.OpCollection:
		return OpCollection
	}
	return OpPut
}

// fail gives all operations the same error.
func (b *batch) fail(err error, what func(int) (Op, []byte)) (redirects []redirect) {
	failure := b.server.failure(b.shard, err)
	for i := range b.answers {
		op, key := what(i)
		redirects = b.refuse(i, failure, op, key, redirects)
	}
	return redirects
}

// refuse gives one operation an error, and notes it when it needs a redirect.
func (b *batch) refuse(i int, failure *kvv1.Error, op Op, key []byte, redirects []redirect) []redirect {
	a := &b.answers[i]
	b.failed[op]++
	b.server.countFailure(op, failure.Kind)
	b.server.setError(a, failure)
	if needsRedirect(failure) {
		redirects = append(redirects, redirect{answer: a, shard: b.shard, slot: shardmap.SlotOf(key)})
	}
	return redirects
}

// refuse answers the refused operations in one delivery. They are charged with nothing.
func (s *Server) refuse(refused []refusal, in requestBatch) {
	if len(refused) == 0 {
		return
	}
	if in.overLimit != nil {
		in.responder.deliver(overLimitAnswers(refused, in))
		return
	}
	d := delivery{answers: make([]kvv1.Answer, len(refused))}
	for i := range refused {
		r, a := &refused[i], &d.answers[i]
		op := in.ops[r.index]
		a.Id = op.Id
		s.setError(a, s.failure(r.shard, r.err))
		s.countFailure(opOf(op.Kind), a.Error.Kind)
		if needsRedirect(a.Error) {
			r.redirect.answer = a
			d.redirects = append(d.redirects, r.redirect)
		}
	}
	took := s.measures.took(&s.measures.failures, in.arrived, len(refused), len(refused))
	s.reportRefused(refused, d.answers, in, took)
	in.responder.deliver(d)
}

// leafOverhead is what a compare or an operation of a transaction costs in memory
// beside its bytes: the decoded message, the shard's form of it, its answer.
const leafOverhead = txnsize.PartBytes

func txnBytes(t *kvv1.Txn) int {
	arcs := len(t.GetSharedVersions().GetEnds())
	for _, c := range t.GetCompares() {
		arcs += len(c.GetRange().GetFirstExpirations())
	}
	return txnsize.Of(kvop.MeasureTxn(t)) + arcOverhead*arcs
}

// writesInOneProposal is how many of these writes go into one replica.Write: all,
// unless they are too large, or too many may grow. A transaction over several slots is alone.
func writesInOneProposal(writes []int32, in requestBatch) int {
	growing, bytes := 0, 0
	for n, index := range writes {
		if kvop.SpansSlots(in.ops[index]) {
			return max(n, 1)
		}
		bytes += requestBytes(in.ops[index], 0)
		if bytes > replica.MaxWriteBytes { // a frame may be larger than clients are told
			return max(n, 1)
		}
		if !grows(in.ops[index]) {
			continue
		}
		if growing++; growing > replica.MaxGrowingOps {
			return n
		}
	}
	return len(writes)
}

// grows is state.Op.Grows.
func grows(op *kvv1.Operation) bool {
	return op.WantPrevious || op.Kind == kvv1.OperationKind_OPERATION_KIND_EXPIRE ||
		op.Kind == kvv1.OperationKind_OPERATION_KIND_TXN && !kvop.OnlyRemoves(op)
}
