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

// Step is the content of an OpStep.
type Step struct {
	Kind    StepKind
	Attempt AttemptID
	Home    shardmap.Slot // the transaction's lowest slot, whose shard keeps the record
	Parts   []Part        // in ascending order
	Branch
	Answer Result // of a commit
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
}

// StepResult is the part of a result that only steps have.
type StepResult struct {
	Arc     shardmap.Arc // the shard's slots when it applied the step
	Vote    *Vote        // nil unless the step took locks
	Applied int          // how many intents it applied, under Result.Version
}

// Vote is what a shard found under the keys that it locked. The branch may depend on other shards, so
// it has the result of both. Values that the transaction itself writes have the version Unresolved.
type Vote struct {
	Failed     int // the first compare that did not hold, counted from 1, or 0
	Read       int // bytes of the values found
	Then, Else Result
}

// Unresolved stands for the version of a write until its intent is applied.
const Unresolved = MaxVersion

// prepares reports whether the step has a Txn and takes locks.
func (s *Step) prepares() bool { return s.Kind == StepBegin || s.Kind == StepPrepare }

// Releases reports whether the operation is a step that ends a transaction. It must be accepted even
// when new work is refused, since locks stay until then.
func (o *Op) Releases() bool { return o.Step != nil && !o.Step.prepares() }

// StepSlot returns the slot by which a step is routed.
func (o *Op) StepSlot() shardmap.Slot {
	switch o.Step.Kind {
	case StepPrepare:
		return shardmap.SlotOf(o.Key)
	case StepResolve:
		return o.Step.Parts[0].Slot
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
			_ = o.Step != nil || yield(o.Key)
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
	if s == nil || s.Kind == 0 || s.Kind > StepInquire || s.Home >= shardmap.Slots || !validParts(s.Parts) ||
		s.Written < 0 || s.Written > MaxTxnOps || s.Kind == StepResolve && len(s.Parts) == 0 ||
		s.Answer.Verdict.Decided() != (s.Kind == StepCommit) || s.prepares() != (len(o.Key) > 0) ||
		o.Request.Number != 0 && s.Kind != StepBegin && s.Kind != StepCommit {
		return kverr.New(kverr.Invalid, "the transaction step is malformed")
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
	if s.Kind == StepBegin {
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
//	branch   uvarint: twice the slots written, plus 1 for else
//	answer   commits only: uvarint length, the form that the request table keeps
//	txn      begins and prepares only
const (
	stepOverhead = 1 + len(AttemptID{}) + 4*binary.MaxVarintLen32
	partOverhead = binary.MaxVarintLen16 + binary.MaxVarintLen64
)

func (s *Step) size() int {
	n := stepOverhead + len(s.Parts)*partOverhead
	if s.Kind == StepCommit {
		n += s.Answer.keptSize()
	}
	return n
}

func (o *Op) appendStep(dst []byte) []byte {
	s := o.Step
	dst = append(append(dst, byte(s.Kind)), s.Attempt[:]...)
	dst = appendParts(binary.AppendUvarint(dst, uint64(s.Home)), s.Parts)
	dst = s.Branch.appendTo(dst)
	switch {
	case s.Kind == StepCommit:
		return appendBytes(dst, []byte(s.Answer.keep()))
	case s.prepares():
		return o.Txn.appendTo(dst)
	}
	return dst
}

func (o *Op) decodeStep(c *cursor) error {
	s := &Step{Kind: StepKind(c.byte())}
	if o.Step = s; s.Kind > StepInquire {
		return kverr.New(kverr.Format, "log entry holds transaction step %d, which this version does not support", s.Kind)
	}
	s.Attempt, s.Home, s.Parts, s.Branch = c.attempt(), c.slot(), c.parts(), c.branch()
	switch {
	case s.Kind == StepCommit:
		var ok bool
		if s.Answer, ok = kept(0, string(c.bytes(c.limited(maxKept)))); !ok {
			c.invalidate()
		}
	case s.prepares():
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
	n := c.limited(2*MaxTxnOps + 1)
	return Branch{Else: n%2 == 1, Written: int(n / 2)}
}
