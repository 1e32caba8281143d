package state

import (
	"slices"
	"time"

	"github.com/ringfort/ringfort/internal/collection"
	"github.com/ringfort/ringfort/internal/database"
	"github.com/ringfort/ringfort/internal/kverr"
	"github.com/ringfort/ringfort/internal/txnsize"
	"github.com/ringfort/ringfort/shardmap"
)

// OpKind is what an operation does.
type OpKind uint8

// The kinds of operation. Numbers are on disk.
const (
	OpPut    OpKind = 1
	OpDelete OpKind = 2
	// OpVerify changes nothing. Its key is a [VerifyID], which the machine returns at
	// the entry's index (see [Machine.Verifications]): there replicas take the states
	// that are to be compared.
	OpVerify OpKind = 3
	// OpAdd adds Delta to the number that the value spells.
	OpAdd OpKind = 4
	// OpExpire sets or removes the deadline of a key that exists.
	OpExpire OpKind = 5
	// OpTxn decides and applies its Txn's leaves as one.
	OpTxn OpKind = 6
	// OpGet reads a key; a leaf of a transaction only.
	OpGet OpKind = 7
	// OpSweep applies the expiry of one entry of the index of deadlines. It comes
	// from leaders, not from clients.
	OpSweep OpKind = 8
	// OpLeasePrefixes replaces the shard's lease prefixes (see [LeasePrefixesOp]). It comes from
	// leaders.
	OpLeasePrefixes OpKind = 9
	// OpStep is a [Step] of a transaction over several slots. It comes from nodes.
	OpStep OpKind = 10
	// OpEvict removes an ephemeral key whose owner has gone silent (see [Registration.Eviction]). It
	// comes from leaders.
	OpEvict OpKind = 11
	// OpCollection runs the collection.Command in its value.
	OpCollection OpKind = 12
	// OpReclaim removes records of a collection that is gone (see [Garbage.Op]). It comes from leaders.
	OpReclaim OpKind = 13
	// OpBuildRanks builds a part of the rank index of an older collection. It comes from leaders.
	OpBuildRanks OpKind = 14
	// OpUnindex removes stale entries of the expiration index (see [Unindex]). It comes from leaders.
	OpUnindex OpKind = 15
	// OpReplay applies the [Replay] in its value. It comes from nodes.
	OpReplay OpKind = 16
	// OpFlush repeats a ChangeFlush. It occurs only in a [Replay].
	OpFlush OpKind = 17

	lastOp = OpUnindex // of those that fit into the head of an encoded operation
)

// hasValue reports whether operations of the kind have a value.
func (k OpKind) hasValue() bool {
	return k == OpPut || k == OpCollection || k == OpReclaim || k == OpUnindex
}

func (k OpKind) maxValueBytes() int {
	if k == OpCollection {
		return txnsize.MaxBulkBytes
	}
	return MaxValueBytes
}

// Condition must hold for a put or delete to take effect.
type Condition uint8

// The conditions. Numbers are on disk.
const (
	Always    Condition = 0
	IfAbsent  Condition = 1
	IfPresent Condition = 2
	IfVersion Condition = 3 // the key exists and its version is Op.IfVersion

	IfOwned         Condition = 4 // the key is ephemeral and belongs to Op.KeyOwner
	IfAbsentOrOwned Condition = 5
	AnyType         Condition = 6 // of a get, which otherwise requires that the key is no collection

	// IfWrittenBy says that the key exists, and that only its TTL has changed after Op.IfVersion. It is for
	// deletes.
	IfWrittenBy Condition = 7
)

func (c Condition) hasVersion() bool { return c == IfVersion || c == IfWrittenBy }

func (c Condition) appliesTo(kind OpKind) bool {
	switch c {
	case Always:
		return true
	case AnyType:
		return kind == OpGet
	case IfWrittenBy:
		return kind == OpDelete
	}
	return c <= IfAbsentOrOwned && (kind == OpPut || kind == OpDelete || kind == OpEvict)
}

// Expiry is what a put or expire does to the key's deadline.
type Expiry uint8

// What can be done to a deadline. Numbers are on disk.
const (
	NoExpiry    Expiry = 0 // there is none afterwards
	KeepExpiry  Expiry = 1 // a put leaves it as it is
	ExpireAfter Expiry = 2 // Op.TTL after the entry's shard time
	ExpireAt    Expiry = 3 // Op.TTL is the deadline itself
	WithOwner   Expiry = 4 // a put has none, and registers the key for Op.KeyOwner with Op.TTL
)

// timed reports whether an operation with this mode has a TTL field.
func (e Expiry) timed() bool { return e == ExpireAfter || e == ExpireAt || e == WithOwner }

// VerifyID names one comparison of a shard's replicas; random.
type VerifyID [16]byte

// ClientID is the random half of a request's identity.
type ClientID [16]byte

// RequestID makes a write take effect at most once (after RIFL, Lee et al.
// 2015). Number 0 means the write has no identity. Number, operation and
// NotAfter are the same in every attempt; LowestOpen is what holds when an
// attempt is sent.
type RequestID struct {
	Client     ClientID
	Owner      Owner
	Number     uint64
	LowestOpen uint64 // every lower number of this client is closed
	NotAfter   uint64 // shard time in µs after which it must not be applied

	Fingerprint Fingerprint
}

// Op is one operation, and the unit that is applied as a whole. Key and Value are
// borrowed until the entry is encoded. Fields that the kind has no use for are
// zero.
type Op struct {
	Kind       OpKind
	Condition  Condition
	Expiry     Expiry
	Previous   bool   // of a put or delete: the result brings what it replaced
	Chained    bool   // if this or the operation before it meets a lock, both are Locked
	NewVersion bool   // of a leaf: it and those after it get the next version
	Measured   bool   // it is applied only if its Growth fits
	Prepaid    bool   // it counts as a move without being Measured (AD8); this is not encoded
	Section    uint32 // of a leaf in a step; see NumberSections
	Key        []byte
	Value      []byte
	IfVersion  uint64
	TTL        uint64 // µs
	Deadline   uint64 // of a sweep: where the key stands in the index of deadlines; of a reclaim: Garbage.Due
	Delta      int64
	Txn        *Txn // Key is one of its keys then
	Step       *Step
	KeyOwner   *KeyOwner
	Request    RequestID
	// RestoreFence is that of the restore which makes the write; see ClosedSlots.
	RestoreFence uint64
}

// reads reports whether deciding about the operation takes a look at the store.
func (o *Op) reads() bool {
	switch o.Kind {
	case OpPut, OpDelete:
		return o.Condition != Always || o.Expiry == KeepExpiry || o.Previous
	}
	return o.Kind != OpVerify
}

// Grows reports whether the operation may bring back, or write again, what is there:
// up to MaxTxnRead bytes, however short it is itself.
func (o *Op) Grows() bool {
	return o.Previous || o.Kind == OpExpire || o.Txn != nil && !o.Txn.OnlyRemoves() || o.Step != nil && o.Step.Written > 0
}

// OnlyRemoves reports whether the transaction consists of deletes with IfPresent. It then costs as
// little space and memory as those deletes would alone.
func (t *Txn) OnlyRemoves() bool {
	return t != nil && len(t.Compares)+len(t.Else) == 0 &&
		!slices.ContainsFunc(t.Then, func(l Op) bool { return l.Condition != IfPresent || l.Previous })
}

// Txn is a transaction: if all compares hold the leaves of Then are applied, and
// otherwise those of Else. In an OpTxn, all its keys lie in one slot.
type Txn struct {
	Compares   []Compare
	Then, Else []Op // without request identities, and without conditions but IfPresent on a delete
	Locking    Locking
	// RefuseOutdated lets a leader refuse to propose the transaction (kverr.Outdated). It is not encoded.
	RefuseOutdated bool
}

// CompareKind says what is compared, and how.
type CompareKind uint8

// The compares; numbers are on disk and those of kv.v1.CompareKind. A key that
// does not exist has version 0 and no value.
const (
	CompareAbsent          CompareKind = 1
	ComparePresent         CompareKind = 2
	CompareVersionEqual    CompareKind = 3
	CompareVersionNotEqual CompareKind = 4
	CompareVersionLess     CompareKind = 5
	CompareVersionGreater  CompareKind = 6
	CompareValueEqual      CompareKind = 7
	CompareValueNotEqual   CompareKind = 8
	CompareValueLess       CompareKind = 9
	CompareValueGreater    CompareKind = 10
)

// Compare is one condition of a transaction.
type Compare struct {
	Kind    CompareKind
	Key     []byte
	Version uint64
	Value   []byte
}

// ProposalID names one proposed entry (rule L6).
type ProposalID struct {
	Replica uint64 // replica that proposed it
	Nonce   uint64 // random, drawn at that process's start
	Counter uint64 // rises within the process
}

// Entry is the payload of one Raft log entry. An entry without operations is
// the no-op with which a leader opens its term.
type Entry struct {
	ShardTime uint64     // the leader's shard time in µs (rule T1)
	Term      uint64     // the term the proposer led in; applied in no other
	Proposal  ProposalID // completes the proposer's waiter
	Rules     Rules
	Previous  PreviousPrefixes // the keys whose changes get previous values; ignored below Rules5
	Ops       []Op
}

// Validate reports why an operation could never be applied, of kind Invalid, TooLarge
// or CrossSlot: an unknown kind, a key or value out of bounds, a field that the kind
// has no use for. The proposer asks before it encodes; see Entry.AppendTo.
func (o *Op) Validate() error {
	if err := o.validateSections(); err != nil {
		return err
	}
	if o.Kind == OpReplay && len(o.Value) > 0 && len(o.Value) <= txnsize.MaxBulkBytes && o.Request.Number == 0 {
		return nil // its contents are checked when it is applied
	}
	if o.Kind == OpStep {
		return o.validateStep()
	}
	if err := checkKey(o.Key); err != nil {
		return err
	}
	switch o.Kind {
	case OpVerify:
		if len(o.Key) != len(VerifyID{}) || o.Request.Number != 0 {
			return kverr.New(kverr.Invalid, "a verification must have an id of %d bytes and no request id", len(VerifyID{}))
		}
	case OpSweep:
		if o.Deadline == 0 || o.Deadline > MaxVersion || o.Request.Number != 0 {
			return kverr.New(kverr.Invalid, "a sweep must have an expiration time and no request id")
		}
	case OpEvict:
		if o.Condition != IfVersion || o.Request.Number != 0 {
			return kverr.New(kverr.Invalid, "an eviction must have a version and no request id")
		}
	case OpReclaim:
		if len(o.Value) != len(collection.ID{}) || o.Deadline > MaxVersion || o.Request.Number != 0 {
			return kverr.New(kverr.Invalid, "a reclaim must have the ID of a collection and no request id")
		}
	case OpUnindex:
		if len(o.Value)%deadlineBytes != 0 || o.Request.Number != 0 {
			return kverr.New(kverr.Invalid, "a removal of index entries must have expiration times and no request id")
		}
	case OpLeasePrefixes:
		if _, err := decodePrefixes(o.Key); err != nil || o.Request.Number != 0 {
			return kverr.New(kverr.Invalid, "a change of lease prefixes must have a valid list and no request id")
		}
	case OpTxn:
		if err := o.Txn.validateInSlot(o.Key); err != nil {
			return err
		}
	case OpGet:
		return kverr.New(kverr.Invalid, "a get operation is valid only in a transaction")
	}
	return o.validateFields()
}

// validateFields is what operations and leaves have in common.
func (o *Op) validateFields() error {
	put, del := o.Kind == OpPut, o.Kind == OpDelete
	switch {
	case o.Kind == 0 || o.Kind > lastOp:
		return kverr.New(kverr.Invalid, "unknown operation %d", o.Kind)
	case !o.Kind.hasValue() && len(o.Value) != 0:
		return kverr.New(kverr.Invalid, "operation %d does not take a value", o.Kind)
	case len(o.Value) > o.Kind.maxValueBytes():
		return kverr.New(kverr.TooLarge, "value of %d bytes is over the limit of %d", len(o.Value), o.Kind.maxValueBytes())
	case !o.Condition.appliesTo(o.Kind):
		return kverr.New(kverr.Invalid, "operation %d does not support condition %d", o.Kind, o.Condition)
	case o.Measured && !o.reads():
		return kverr.New(kverr.Invalid, "operation %d reads nothing, so its growth cannot be measured", o.Kind)
	case o.Previous && !put && !del:
		return kverr.New(kverr.Invalid, "operation %d cannot return the previous value", o.Kind)
	case o.Condition.hasVersion() != (o.IfVersion != 0) || o.IfVersion > MaxVersion:
		return kverr.New(kverr.Invalid, "condition %d is invalid with version %d", o.Condition, o.IfVersion)
	case o.Expiry > WithOwner || o.Expiry != NoExpiry && !put && o.Kind != OpExpire ||
		(o.Expiry == KeepExpiry || o.Expiry == WithOwner) && !put:
		return kverr.New(kverr.Invalid, "operation %d does not support expiry mode %d", o.Kind, o.Expiry)
	case o.Expiry.timed() != (o.TTL != 0) || o.TTL > MaxVersion || o.Expiry == ExpireAfter && o.TTL > maxTTLMicros:
		return kverr.New(kverr.Invalid, "invalid TTL of %d µs with expiry mode %d; the maximum TTL is %v", o.TTL, o.Expiry, MaxTTL)
	case o.Delta != 0 && o.Kind != OpAdd, o.Deadline != 0 && o.Kind != OpSweep && o.Kind != OpReclaim, (o.Step != nil) != (o.Kind == OpStep),
		(o.Txn != nil) != (o.Kind == OpTxn || o.Step != nil && o.Step.prepares()):
		return kverr.New(kverr.Invalid, "operation %d has missing fields or fields of another operation type", o.Kind)
	case o.Kind == OpCollection:
		if _, err := collection.Check(o.Value); err != nil {
			return kverr.New(kverr.Invalid, "the command on a collection is malformed, or is not supported by this node")
		}
	}
	return o.validateOwner()
}

func (t *Txn) validateInSlot(key []byte) error {
	if err := t.Validate(); err != nil {
		return err
	}
	slot := shardmap.SlotOf(key)
	for other := range t.Keys() {
		if err := sameSlot(slot, key, other); err != nil {
			return err
		}
	}
	return nil
}

// Validate reports why a transaction could never be applied, whichever slots its keys are in.
func (t *Txn) Validate() error {
	if t == nil {
		return kverr.New(kverr.Invalid, "the transaction is missing")
	}
	n := len(t.Compares) + len(t.Then) + len(t.Else)
	switch {
	case n == 0:
		return kverr.New(kverr.Invalid, "the transaction has no comparisons or operations")
	case n > MaxTxnOps:
		return kverr.New(kverr.TooLarge, "a transaction must have 1 to %d comparisons and operations, not %d", MaxTxnOps, n)
	}
	for i := range t.Compares {
		if err := t.Compares[i].validate(); err != nil {
			return err
		}
	}
	for _, leaves := range [][]Op{t.Then, t.Else} {
		for i := range leaves {
			if err := leaves[i].validateLeaf(); err != nil {
				return err
			}
		}
		if err := validateRenames(leaves); err != nil {
			return err
		}
	}
	return nil
}

func (o *Op) validateLeaf() error {
	switch {
	case o.Kind == OpVerify || o.Kind == OpSweep || o.Kind == OpLeasePrefixes || o.Kind == OpTxn || o.Kind == OpStep || o.Kind == OpEvict || o.Kind == OpReclaim || o.Kind == OpBuildRanks || o.Kind == OpUnindex || o.Chained || o.Measured:
		return kverr.New(kverr.Invalid, "operation %d cannot be part of a transaction", o.Kind)
	case o.Condition != Always && o.Condition != AnyType && (o.Kind != OpDelete || o.Condition != IfPresent):
		return kverr.New(kverr.Invalid, "an operation in a transaction cannot have a condition: use a comparison")
	case o.Expiry == WithOwner:
		return kverr.New(kverr.Invalid, "a transaction cannot create an ephemeral key")
	case o.Request != (RequestID{}):
		return kverr.New(kverr.Invalid, "an operation in a transaction cannot have its own request id")
	}
	if err := checkKey(o.Key); err != nil {
		return err
	}
	return o.validateFields()
}

func (c *Compare) validate() error {
	switch {
	case c.Kind == 0 || c.Kind > CompareValueGreater:
		return kverr.New(kverr.Invalid, "unknown comparison type %d", c.Kind)
	case c.Version != 0 && !c.Kind.ofVersion() || c.Version > MaxVersion:
		return kverr.New(kverr.Invalid, "comparison type %d is invalid with version %d", c.Kind, c.Version)
	case len(c.Value) != 0 && !c.Kind.ofValue() || len(c.Value) > MaxValueBytes:
		return kverr.New(kverr.Invalid, "comparison type %d is invalid with a value of %d bytes", c.Kind, len(c.Value))
	}
	return checkKey(c.Key)
}

func (k CompareKind) ofVersion() bool { return k >= CompareVersionEqual && k <= CompareVersionGreater }
func (k CompareKind) ofValue() bool   { return k >= CompareValueEqual && k <= CompareValueGreater }

func checkKey(key []byte) error {
	if len(key) == 0 {
		return kverr.New(kverr.Invalid, "key is empty")
	}
	if keyTooLong(key) {
		return kverr.New(kverr.TooLarge, "key of %d bytes is over the limit of %d", len(database.Key(key)), MaxKeyBytes)
	}
	return nil
}

func sameSlot(slot shardmap.Slot, key, other []byte) error {
	if o := shardmap.SlotOf(other); o != slot {
		return kverr.New(kverr.CrossSlot, "keys %.64q (slot %d) and %.64q (slot %d) do not share a slot; "+
			"give them the same hash tag, as in {tag}key, or set cross_slot to true", database.Key(key), slot, database.Key(other), o)
	}
	return nil
}

// Hard limits of what an entry may hold. A node may set lower ones for its
// clients; these are what every replica enforces on decode, so they can only be
// raised together with the entry format.
const (
	MaxKeyBytes   = 4 << 10  // of one key; the shortest has 1 byte
	MaxValueBytes = 8 << 20  // of one value; may be empty
	MaxEntryBytes = 16 << 20 // of one encoded entry
	MaxEntryOps   = 1 << 16  // of one entry; more than fit into 256 KiB
)

// MaxTxnOps is how many compares and leaves a transaction may have, those of both
// branches counted. It bounds the format. Nodes admit a transaction by its size.
const MaxTxnOps = txnsize.MaxBulkParts

// MaxTxnRead bounds the values that a transaction may find under its keys, and those
// that it may be answered with, in bytes: all are in memory at once. Values under keys
// that it only puts or deletes, without asking for what was there, do not count.
const MaxTxnRead = 8 << 20

// MaxTTL is the longest time to live.
const MaxTTL = 100 * 365 * 24 * time.Hour

const maxTTLMicros = uint64(MaxTTL / time.Microsecond)

// maxNumberBytes is the length of the longest number in decimal.
const maxNumberBytes = 20

// MaxVersion is the highest version and the highest shard time, in µs since
// 1970: the largest integer that survives JSON, good until the year 2255.
const MaxVersion uint64 = 1<<53 - 1

// MaxRequestAhead is how far ahead of shard time a request's not-after may lie.
// It bounds how long a record can be needed.
const MaxRequestAhead = 10 * time.Minute

const maxRequestAheadMicros = uint64(MaxRequestAhead / time.Microsecond)

// Bounds of the request table, which Room scales. At each of them the operation is answered
// TableFull and is not applied. The bound per client keeps one client that
// never closes its numbers from taking the whole table.
//
// They decide what is applied, as MaxRequestAhead does: replicas of one group
// that differ in them diverge, so changing one takes a new entry format.
const (
	MaxRecordsPerShard  = 1 << 18
	MaxRecordsPerClient = 1 << 16
	MaxClients          = 1 << 16
	// Of the details kept with answers, in bytes. An operation that may have one
	// is refused while they are at the bound.
	MaxDetailPerShard  = 16 << 20
	MaxDetailPerClient = 4 << 20
	// maxDetail is how much of one answer's detail is kept: values of 4 KiB and
	// what stands around them.
	maxDetail = 5 << 10
	// maxKept is the highest limit of any answer; see Detail.limit.
	maxKept = maxDetail + MaxTxnOps
)

// Bounds of small things on disk, so that a damaged length cannot allocate.
const (
	maxReplicas           = 64
	maxNodeIDBytes        = 64
	maxConfigurationBytes = 1 << 20
)
