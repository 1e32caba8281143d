package state

import (
	"encoding/binary"
	"iter"
	"slices"

	"github.com/ringfort/ringfort/internal/kverr"
	"github.com/ringfort/ringfort/shardmap"
)

// This file has the steps of two-phase commit as they appear in the log. twophase.go applies them.

// AttemptID names one run of two-phase commit. It is random, and a client's retry gets a new one.
type AttemptID [16]byte

// StepKind is what a step does. The numbers are on disk.
type StepKind uint8

// The steps, in the order in which a transaction takes them.
const (
	// StepBegin admits the request in the home shard, prepares that shard's part and writes a pending
	// record. Parts are the slots in other shards. If there are none, the transaction is applied at once.
	StepBegin StepKind = 1
	// StepPrepare locks the keys of the operation's Txn and returns a Vote.
	StepPrepare StepKind = 2
	// StepCommit decides a pending transaction, records Answer for the request, and resolves the Parts
	// in the home shard. The record stays if other Parts have something to apply.
	StepCommit StepKind = 3
	// StepAbort deletes a pending record and releases the home shard's locks.
	StepAbort StepKind = 4
	// StepResolve applies and releases the intents of Parts, which must all be in the shard.
	StepResolve StepKind = 5
	// StepForget deletes a committed record.
	StepForget StepKind = 6
	// StepInquire changes nothing; its result says whether there is a record.
	StepInquire StepKind = 7
)

// The steps of the shorter protocols (docs/design/transactions.md).
const (
	// StepTryBegin is a StepBegin that runs alongside the prepares. Its verdict is Aborted if a key is
	// locked or the shard's fence is not Fence.
	StepTryBegin StepKind = 8
	// StepTryPrepare is a StepPrepare whose intents are early. Its verdict is Aborted if a key is locked
	// or the vote exceeds Room.
	StepTryPrepare StepKind = 9
	// StepDelegate admits the request and prepares the home shard's part. It writes no record, and its
	// intents are early.
	StepDelegate StepKind = 10
	// StepDecide votes in the second shard and, unless Else is set, commits the then branch if it can.
	// Parts, Written and Answer come from the home shard's vote. Its verdict is Aborted if the shard's
	// fence is not Fence, the vote exceeds Room or the request has expired.
	StepDecide StepKind = 11
	// StepComplete is a StepResolve that starts with the home slot and records Answer for the request.
	StepComplete StepKind = 12
	// StepFence is a StepInquire that raises the shard's fence if there is no record.
	StepFence StepKind = 13
)

// StepBeginLocked is a StepBegin that takes locks and writes a record even without Parts, so that ranges
// can be checked before the commit (docs/design/snapshots.md).
const StepBeginLocked StepKind = 14

// The steps that prepare a flush. Their verdict is Aborted if another flush
// has a lock in the way. Otherwise Detail.Number is the version of the lock. They have no Vote while
// transactions still have locks on its keys. With a Vote, StepResult.Applied counts the slots that have keys.
const (
	// StepBeginFlush is a StepLockFlush that writes a pending record. Parts are the first slots of all locks.
	StepBeginFlush StepKind = 15
	// StepLockFlush locks the keys of Flush, unless the attempt has done so, and may thus be repeated.
	StepLockFlush StepKind = 16
)

const lastStep = StepLockFlush

// Step is the content of an OpStep.
type Step struct {
	Kind    StepKind
	Attempt AttemptID
	Home    shardmap.Slot // its shard keeps the record; the lowest slot, unless the decision is delegated
	Parts   []Part        // in ascending order
	Branch
	Answer Result // of a commit

	Fence  uint64 // as the coordinator knew it before it took any lock
	Room   int    // the limit of Vote.Bytes
	Places []int  // where the leaves of the step's then branch belong in Answer

	Flush *Flush // of the steps that prepare one
}

// Part is one slot of a transaction.
type Part struct {
	Slot shardmap.Slot
	// Version is that of the vote on which the commit relies. It is 0 if there is nothing to apply.
	Version uint64
}

// Branch says what a committed transaction applies.
type Branch struct {
	Else    bool
	Written int // how many slots it changes, in all shards
	// Sections has that count for each section, if there are several.
	Sections []int
}

func (b Branch) slotsBySection() []int {
	if len(b.Sections) == 0 {
		return []int{b.Written}
	}
	return b.Sections
}

// StepResult is the part of a result that only steps have.
type StepResult struct {
	Arc     shardmap.Arc // the shard's slots when it applied the step
	Vote    *Vote        // nil unless the step voted
	Applied int          // how many slots it wrote; the last section has Result.Version
	Fence   uint64       // the shard's, after the step
}

// Vote is what a shard found under the keys that it locked. The branch may depend on other shards, so
// it has the result of both. Values that the transaction itself writes have the version Unresolved.
type Vote struct {
	Failed     int // the first compare that did not hold, counted from 1, or 0
	Read       int // bytes of the values found
	Then, Else Result

	ThenGrowth, ElseGrowth Growth // zero unless the step is Measured
}

func (v *Vote) faulted() bool { return v.Then.Verdict == Faulted || v.Else.Verdict == Faulted }

func (v *Vote) unindexed() bool { return v.Then.Verdict == Unindexed || v.Else.Verdict == Unindexed }

// Bytes is the most that the vote adds to what a transaction reads or returns.
func (v *Vote) Bytes() int {
	most := v.Read
	for _, d := range [...]*Detail{v.Then.Detail, v.Else.Detail} {
		n := 0
		for i := 0; d != nil && i < len(d.Leaves); i++ {
			n += d.Leaves[i].Bytes()
		}
		most = max(most, n)
	}
	return most
}

// Unresolved stands for the version of a write until its intent is applied.
const Unresolved = MaxVersion

// prepares reports whether the step has a Txn and votes on it.
func (s *Step) prepares() bool { return s.begins() || s.conditional() || s.Kind == StepPrepare }

// begins reports whether the step is the first of its attempt in the home shard.
func (s *Step) begins() bool {
	return s.Kind == StepBegin || s.Kind == StepTryBegin || s.Kind == StepDelegate || s.Kind == StepBeginLocked
}

// flushes reports whether the step has a Flush.
func (s *Step) flushes() bool { return s.Kind == StepBeginFlush || s.Kind == StepLockFlush }

// tries reports whether the step must not wait for a lock.
func (s *Step) tries() bool { return s.Kind == StepTryBegin || s.Kind == StepTryPrepare }

// conditional reports whether the step has Fence, Room and Places.
func (s *Step) conditional() bool { return s.tries() || s.Kind == StepDecide }

// answers reports whether the step has an Answer.
func (s *Step) answers() bool {
	return s.Kind == StepCommit || s.Kind == StepDecide || s.Kind == StepComplete
}

// resolves reports whether the step works on its Parts, which must all be in one shard.
func (s *Step) resolves() bool { return s.Kind == StepResolve || s.Kind == StepComplete }

// Releases reports whether the operation is a step that ends a transaction, or belongs to a flush. It must
// be accepted even when new work is refused, since locks stay until then, and a flush frees space.
func (o *Op) Releases() bool { return o.Step != nil && !o.Step.prepares() }

// StepSlot returns the slot by which a step is routed.
func (o *Op) StepSlot() shardmap.Slot {
	switch o.Step.Kind {
	case StepPrepare, StepTryPrepare, StepDelegate:
		return shardmap.SlotOf(o.Key)
	case StepResolve, StepComplete:
		return o.Step.Parts[0].Slot
	case StepLockFlush:
		return o.Step.Flush.Slots.From
	}
	return o.Step.Home
}

// Keys yields the key of each compare and leaf, and whether the transaction may write it there.
func (t *Txn) Keys() iter.Seq2[[]byte, bool] {
	return func(yield func([]byte, bool) bool) {
		for i := range t.Compares {
			if !yield(t.Compares[i].Key, false) {
				return
			}
		}
		for _, leaves := range [...][]Op{t.Then, t.Else} {
			for i := range leaves {
				if !yield(leaves[i].Key, leaves[i].Kind != OpGet) {
					return
				}
			}
		}
	}
}

// Slots returns the slots of the transaction's keys in ascending order.
func (t *Txn) Slots() []shardmap.Slot {
	var slots []shardmap.Slot
	for key := range t.Keys() {
		slots = append(slots, shardmap.SlotOf(key))
	}
	slices.Sort(slots)
	return slices.Compact(slots)
}

// Keys yields the keys on which an operation conflicts with a lock.
func (o *Op) Keys() iter.Seq[[]byte] {
	return func(yield func([]byte) bool) {
		if o.Txn == nil {
			_ = o.Step != nil || o.Kind == OpReclaim || o.Kind == OpUnindex || yield(o.Key)
			return
		}
		for key := range o.Txn.Keys() {
			if !yield(key) {
				return
			}
		}
	}
}

func (o *Op) validateStep() error {
	s := o.Step
	if s == nil || s.Kind == 0 || s.Kind > lastStep || s.Home >= shardmap.Slots || !validParts(s.Parts) ||
		s.Written < 0 || s.Written > MaxTxnOps || (s.resolves() || s.Kind == StepDecide) && len(s.Parts) == 0 ||
		s.Answer.Verdict.Decided() != s.answers() || s.prepares() != (len(o.Key) > 0) ||
		o.Request.Number != 0 && !s.begins() && !s.answers() || s.Fence > MaxVersion || s.Room < 0 || s.Room > MaxTxnRead {
		return kverr.New(kverr.Invalid, "the transaction step is malformed")
	}
	if s.flushes() != (s.Flush != nil) || s.flushes() && !s.Flush.valid() {
		return kverr.New(kverr.Invalid, "the step of the flush is malformed")
	}
	if !s.prepares() {
		return o.validateFields()
	}
	if err := checkKey(o.Key); err != nil {
		return err
	}
	if err := o.Txn.Validate(); err != nil {
		return err
	}
	if s.Kind == StepDecide && (!s.validPlaces(len(o.Txn.Then)) || s.Written+len(o.Txn.Then) > MaxTxnOps) {
		return kverr.New(kverr.Invalid, "the answer of the transaction does not fit its operations")
	}
	if s.begins() && s.Kind != StepDelegate {
		own := o.Txn.Slots()
		if own[0] != s.Home || len(own)+len(s.Parts) > MaxTxnOps || len(s.Parts) > 0 && s.Parts[0].Slot <= own[len(own)-1] {
			return kverr.New(kverr.Invalid, "a transaction must begin with its lowest slots")
		}
	}
	return o.validateFields()
}

func validParts(parts []Part) bool {
	for i, p := range parts {
		if p.Slot >= shardmap.Slots || p.Version > MaxVersion || i > 0 && p.Slot <= parts[i-1].Slot {
			return false
		}
	}
	return len(parts) <= MaxTxnOps
}

// An encoded step follows the key of its operation, which is empty unless it prepares:
//
//	kind     u8
//	attempt  16 bytes
//	home     uvarint
//	parts    uvarint, then slot and version of each as uvarints
//	branch   uvarint: twice the slots written, plus 1 for else; if it has sections, sectionsMarker,
//	         their number and the count of each come first
//	answer   if it answers: uvarint length, the form that the request table keeps
//	terms    if it is conditional: fence, room, the number of places and each place as uvarints
//	flush    if it has one: its databases and the bounds of its slots as uvarints
//	txn      if it prepares
const (
	stepOverhead = 1 + len(AttemptID{}) + 4*binary.MaxVarintLen32
	partOverhead = binary.MaxVarintLen16 + binary.MaxVarintLen64

	sectionsMarker = 1 << 20 // no branch writes this many slots
)

func (s *Step) size() int {
	n := stepOverhead + len(s.Parts)*partOverhead
	if len(s.Sections) > 0 {
		n += (2 + len(s.Sections)) * binary.MaxVarintLen32
	}
	if s.conditional() {
		n += binary.MaxVarintLen64 + (2+len(s.Places))*binary.MaxVarintLen32
	}
	if s.answers() {
		n += s.Answer.keptSize()
	}
	if s.flushes() {
		n += 3 * binary.MaxVarintLen16
	}
	return n
}

func (o *Op) appendStep(dst []byte) []byte {
	s := o.Step
	dst = append(append(dst, byte(s.Kind)), s.Attempt[:]...)
	dst = appendParts(binary.AppendUvarint(dst, uint64(s.Home)), s.Parts)
	dst = s.Branch.appendTo(dst)
	if s.answers() {
		dst = appendBytes(dst, []byte(s.Answer.keep()))
	}
	if s.conditional() {
		for _, n := range [...]uint64{s.Fence, uint64(s.Room), uint64(len(s.Places))} {
			dst = binary.AppendUvarint(dst, n)
		}
		for _, place := range s.Places {
			dst = binary.AppendUvarint(dst, uint64(place))
		}
	}
	if s.flushes() {
		return s.Flush.appendTo(dst)
	}
	if s.prepares() {
		return o.Txn.appendTo(dst)
	}
	return dst
}

func (o *Op) decodeStep(c *cursor) error {
	s := &Step{Kind: StepKind(c.byte())}
	if o.Step = s; s.Kind > lastStep {
		return kverr.New(kverr.Format, "log entry holds transaction step %d, which this version does not support", s.Kind)
	}
	s.Attempt, s.Home, s.Parts, s.Branch = c.attempt(), c.slot(), c.parts(), c.branch()
	if s.answers() {
		var ok bool
		if s.Answer, ok = kept(0, string(c.bytes(c.limited(maxKept)))); !ok {
			c.invalidate()
		}
	}
	if s.conditional() {
		s.Fence, s.Room = c.limited(MaxVersion), int(c.limited(MaxTxnRead))
		for range c.count(MaxTxnOps, 1) {
			s.Places = append(s.Places, int(c.limited(MaxTxnOps)))
		}
	}
	if s.flushes() {
		s.Flush = c.flush()
	}
	if s.prepares() {
		o.Txn = new(Txn)
		return o.Txn.decode(c)
	}
	return nil
}

func appendParts(dst []byte, parts []Part) []byte {
	dst = binary.AppendUvarint(dst, uint64(len(parts)))
	for _, p := range parts {
		dst = binary.AppendUvarint(binary.AppendUvarint(dst, uint64(p.Slot)), p.Version)
	}
	return dst
}

func (b Branch) appendTo(dst []byte) []byte {
	if len(b.Sections) > 0 {
		dst = binary.AppendUvarint(binary.AppendUvarint(dst, sectionsMarker), uint64(len(b.Sections)))
		for _, slots := range b.Sections {
			dst = binary.AppendUvarint(dst, uint64(slots))
		}
	}
	n := 2 * uint64(b.Written)
	if b.Else {
		n++
	}
	return binary.AppendUvarint(dst, n)
}

func (c *cursor) attempt() (id AttemptID) {
	copy(id[:], c.bytes(uint64(len(id))))
	return id
}

func (c *cursor) parts() (parts []Part) {
	for range c.count(MaxTxnOps, 2) {
		parts = append(parts, Part{Slot: c.slot(), Version: c.uvarint()})
	}
	if !validParts(parts) {
		c.invalidate()
	}
	return parts
}

func (c *cursor) branch() Branch {
	var sections []int
	n := c.limited(sectionsMarker)
	if n == sectionsMarker {
		for range c.count(MaxTxnOps+1, 1) {
			sections = append(sections, int(c.limited(MaxTxnOps)))
		}
		if len(sections) == 0 { // one value, one encoding
			c.invalidate()
		}
		n = c.limited(sectionsMarker)
	}
	if n/2 > MaxTxnOps {
		c.invalidate()
	}
	return Branch{Else: n%2 == 1, Written: int(n / 2), Sections: sections}
}
