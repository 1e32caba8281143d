package state

import (
	"bytes"
	"math"
	"strconv"

	"github.com/ringfort/ringfort/internal/collection"
	"github.com/ringfort/ringfort/shardmap"
)

// decision is one operation that reads before it writes. Keys are looked up once;
// what the operation does to them is held here until all of it is known to
// succeed, so a transaction whose last leaf fails has written nothing.
type decision struct {
	m       *Machine
	b       Batch
	slot    shardmap.Slot // of all keys, or anySlot
	now     uint64        // shard time from which TTLs count
	rules   Rules         // of the entry, or of the prepare whose intent is applied
	keys    []keyState
	read    int            // bytes of the values found that are needed
	index   map[string]int // into keys; nil while they are few
	earlier []Change       // those of the versions before the last; see endVersion
	cost    collection.Cost
	takes   bool // a command has taken elements; see Growth.Takes

	heads    int       // bytes of the heads that do not count as read
	renaming *keyState // the source, between the two leaves of a rename

	prepares  bool                              // it votes for intents
	slotCosts map[shardmap.Slot]collection.Cost // of the branch that it is trying; see runInSlot
}

// anySlot is the slot of a decision whose keys may be in several.
const anySlot = shardmap.SlotEnd

func (m *Machine) newDecision(b Batch, slot shardmap.Slot) decision {
	return decision{m: m, b: b, slot: slot, now: m.position.ShardTime, rules: m.rules}
}

func (d *decision) slotOf(key []byte) shardmap.Slot {
	if d.slot == anySlot {
		return shardmap.SlotOf(key)
	}
	return d.slot
}

// keyState is a key as the operation sees it.
type keyState struct {
	key     []byte
	needed  bool // its value is
	exists  bool
	value   Value      // its Data is nobody else's, and empty unless needed
	stored  uint64     // the deadline that the index has for it, 0 for none
	version uint64     // before the operation, 0 if there was no key
	size    int        // before the operation; see dataSize
	changed ChangeKind // 0 while the current version has left it as it was
	dirty   bool       // an earlier version of the operation has changed it

	head     *collection.Head       // of the collection that the store has under the key, if any
	elements *collection.Collection // nil until a command needs them
	origin   []byte                 // the key from which the current version has renamed the collection, if any
	adopted  bool                   // any version has, so the owner record must change
	unranked bool                   // the stored collection lacks its index; unlike head, this stays in a rename
}

func (t *keyState) isString() bool { return t.exists && !t.value.Collection }

// collectionType is the Number in the result of an operation that needs a string and finds a collection.
func (t *keyState) collectionType() collection.Type {
	if t.elements != nil {
		return t.elements.Head().Type
	}
	return t.head.Type
}

func (t *keyState) refusesAsIncomplete(op *Op, verdict Verdict) bool {
	return verdict == WrongType && op.Kind == OpCollection && t.value.Incomplete()
}

func (t *keyState) delete() { t.exists, t.value, t.changed = false, Value{}, ChangeDelete }

// linearSearch is up to how many keys looking at all of them is faster than a map.
const linearSearch = 8

// decide applies an operation that reads.
//
// A key whose deadline has come is gone exactly when its expiry is applied, and
// the operation that meets it is late: the expiry is applied first, under a
// version of its own, and the operation finds no key.
func (m *Machine) decide(b Batch, slot shardmap.Slot, op *Op) (Result, error) {
	d := m.newDecision(b, slot)
	version, err := d.start(op)
	if err != nil {
		return Result{}, err
	}
	res := Result{Verdict: Applied, Version: version}
	switch {
	case d.tooLarge():
		res.Verdict = TxnTooLarge
	case op.Txn != nil:
		d.txn(op.Txn, &res)
	default:
		d.single(op, &res)
	}
	if err := m.takeVersionsUpTo(res.Version); err != nil {
		return Result{}, err
	}
	if res.Verdict != Applied {
		return res, nil
	}
	if op.Measured && !d.growth().Fits() {
		return Result{Verdict: NoSpace}, nil
	}
	res.Rewritten = d.rewritten(op)
	return res, d.write(res.Version)
}

// start reads the keys of an operation, expires those that are due, and takes a version.
func (d *decision) start(op *Op) (version uint64, err error) {
	if d.isBlind(op) {
		return d.startBlind(op)
	}
	if err := d.lookAll(op); err != nil {
		return 0, err
	}
	if err := d.expireDue(); err != nil {
		return 0, err
	}
	return d.m.nextVersion()
}

// lookAll reads all keys of an operation, each once. It ends where the values are too
// large for a decision: all would be in memory at once.
func (d *decision) lookAll(op *Op) error {
	d.note(op)
	for i := 0; i < len(d.keys) && !d.tooLarge(); i++ {
		if err := d.look(&d.keys[i]); err != nil {
			return err
		}
	}
	return nil
}

// note lists the keys of an operation.
func (d *decision) note(op *Op) {
	if op.Txn == nil {
		d.touch(op.Key, true)
		return
	}
	if n := max(len(op.Txn.Compares), len(op.Txn.Then), len(op.Txn.Else)); n > linearSearch && d.keys == nil {
		d.keys, d.index = make([]keyState, 0, n), make(map[string]int, n)
	}
	for i := range op.Txn.Compares {
		c := &op.Txn.Compares[i]
		d.touch(c.Key, c.Kind.ofValue() || op.Measured || d.rules < Rules5)
	}
	for _, leaves := range [][]Op{op.Txn.Then, op.Txn.Else} {
		for i := range leaves {
			d.touch(leaves[i].Key, leaves[i].needsValue())
		}
	}
}

// needsValue reports whether what a leaf does or answers depends on the value that it
// finds.
func (o *Op) needsValue() bool {
	return o.Kind != OpPut && o.Kind != OpDelete && o.Kind != OpCollection || o.Previous || o.spec() == collection.RenameFrom
}

func (d *decision) touch(key []byte, value bool) {
	if t := d.at(key); t != nil {
		t.needed = t.needed || value
		return
	}
	d.keys = append(d.keys, keyState{key: key, needed: value})
	switch {
	case d.index != nil:
		d.index[string(key)] = len(d.keys) - 1
	case len(d.keys) > linearSearch:
		d.index = make(map[string]int, 2*len(d.keys))
		for i := range d.keys {
			d.index[string(d.keys[i].key)] = i
		}
	}
}

// look reads a key. A value that is not needed is neither held nor counted: a caller may
// have the right to write and not to read, and must not learn how large the value is.
func (d *decision) look(t *keyState) error {
	d.m.key = DataKey(d.m.key[:0], d.slotOf(t.key), t.key)
	raw, found, err := d.b.Get(d.m.key)
	if err != nil || !found {
		return err
	}
	v, err := DecodeValue(raw)
	if err != nil {
		return err
	}
	if v.Collection {
		head, err := v.Head()
		if err != nil {
			return err
		}
		t.head, t.unranked = &head, head.NeedsIndex()
	} else if !t.needed {
		v.Data = nil
	}
	if v.Collection && d.rules >= Rules5 {
		d.heads += len(v.Data)
	} else {
		d.read += len(v.Data)
	}
	if d.tooLarge() {
		return nil // it will be refused; see tooLarge
	}
	v.Data = bytes.Clone(v.Data)
	t.exists, t.value, t.stored, t.version = true, v, v.Expires, v.Version
	t.size = t.dataSize()
	return nil
}

// tooLarge reports whether more was found than may be held at once. A single value
// never is: it is within MaxValueBytes.
func (d *decision) tooLarge() bool { return d.read > MaxTxnRead || d.heads > maxTxnHeads }

// maxTxnHeads is MaxTxnRead for the heads in one shard, which hold the elements of small collections.
const maxTxnHeads = 32 << 20

// at returns a key that was looked up, or nil.
func (d *decision) at(key []byte) *keyState {
	if d.index != nil {
		if i, ok := d.index[string(key)]; ok {
			return &d.keys[i]
		}
		return nil
	}
	for i := range d.keys {
		if bytes.Equal(d.keys[i].key, key) {
			return &d.keys[i]
		}
	}
	return nil
}

// expireDue applies the expiry of all keys that are due, under one version.
func (d *decision) expireDue() error {
	var version uint64
	for i := range d.keys {
		t := &d.keys[i]
		if !t.exists || !t.value.Due(d.m.position.ShardTime) || d.m.site.mode == Standby {
			continue
		}
		if version == 0 {
			var err error
			if version, err = d.m.nextVersion(); err != nil {
				return err
			}
		}
		if err := d.m.expire(d.b, d.slotOf(t.key), t, version); err != nil {
			return err
		}
		*t = keyState{key: t.key, needed: t.needed}
	}
	return nil
}

// expire removes a key whose deadline has come.
func (m *Machine) expire(b Batch, slot shardmap.Slot, t *keyState, version uint64) error {
	if err := m.unindex(b, slot, t.stored, t.key); err != nil {
		return err
	}
	if t.head != nil {
		if err := m.discardElements(b, slot, t.key, t.head); err != nil {
			return err
		}
	}
	m.changed(b, Change{Kind: ChangeExpire, Version: version, Key: t.key})
	return m.remove(b, slot, t.key)
}

func (m *Machine) unindex(w Writer, slot shardmap.Slot, deadline uint64, key []byte) error {
	m.deadlines.removed(slot, deadline)
	m.key = DeadlineKey(m.key[:0], slot, deadline, key)
	return w.Delete(m.key)
}

// sweep applies the expiry that an entry of the index announces, unless the key
// was written again since; the entry goes in any case. One that is not due yet
// is left alone: never early.
func (m *Machine) sweep(b Batch, slot shardmap.Slot, op *Op) (Result, error) {
	if op.Deadline > m.position.ShardTime {
		return Result{Verdict: Applied}, nil
	}
	d, t := m.newDecision(b, slot), keyState{key: op.Key}
	if err := d.look(&t); err != nil {
		return Result{}, err
	}
	if !t.exists || t.value.Expires != op.Deadline {
		return Result{Verdict: Applied}, m.unindex(b, slot, op.Deadline, op.Key)
	}
	version, err := m.nextVersion()
	if err != nil {
		return Result{}, err
	}
	return Result{Verdict: Applied, Version: version}, m.expire(b, slot, &t, version)
}

// single decides about an operation that is no transaction.
func (d *decision) single(op *Op, res *Result) {
	t := d.at(op.Key)
	found, keyVersion := t.exists, t.value.Version
	if !d.holds(op, t) {
		res.Verdict = CondFailed
		res.Detail = &Detail{Found: found, KeyVersion: keyVersion}
		return
	}
	leaf, verdict := d.leaf(op, res.Version)
	res.Verdict = verdict
	switch {
	case op.Kind == OpAdd || op.Kind == OpExpire:
		res.Detail = &Detail{Found: found, KeyVersion: keyVersion, Number: leaf.Number}
	case op.Kind == OpCollection:
		res.Detail = &Detail{Reply: leaf.Reply, Incomplete: t.refusesAsIncomplete(op, verdict)}
	case verdict == WrongType:
		res.Detail = &Detail{Number: leaf.Number}
	case leaf.Previous != nil:
		res.Detail = &Detail{Previous: leaf.Previous}
	}
}

// holds reports whether the operation's condition does.
func (d *decision) holds(o *Op, t *keyState) bool {
	switch o.Condition {
	case IfOwned:
		return d.m.ephemeral.owns(o)
	case IfAbsentOrOwned:
		return !t.exists || d.m.ephemeral.owns(o)
	case IfAbsent:
		return !t.exists
	case IfPresent:
		return t.exists
	case IfVersion:
		return t.exists && t.value.Version == o.IfVersion
	case IfWrittenBy:
		return t.exists && t.value.Written() <= o.IfVersion
	}
	return true
}

func (d *decision) txn(t *Txn, res *Result) {
	if failed := d.firstFailed(t); failed > 0 {
		d.branch(t.Else, &Detail{Else: true, Part: failed}, res)
		return
	}
	d.branch(t.Then, new(Detail), res)
}

// firstFailed returns the first compare that does not hold, counted from 1, or 0.
func (d *decision) firstFailed(t *Txn) int {
	for i := range t.Compares {
		if c := &t.Compares[i]; !c.holds(d.at(c.Key)) {
			return i + 1
		}
	}
	return 0
}

// branch does what the leaves do, in memory, and completes the result.
func (d *decision) branch(leaves []Op, detail *Detail, res *Result) {
	res.Detail = detail
	if len(leaves) > 0 {
		detail.Leaves = make([]Leaf, len(leaves))
	}
	answered, sections := 0, sectionWalk{leaves: leaves, base: res.Version}
	for i := range leaves {
		res.Version = sections.enter(d, i)
		var verdict Verdict
		if detail.Leaves[i], verdict = d.leaf(&leaves[i], res.Version); verdict != Applied {
			// Earlier leaves may have changed the key, in memory only.
			was := d.at(leaves[i].Key).version
			res.Verdict = verdict
			res.Detail = &Detail{Found: was != 0, KeyVersion: was, Else: detail.Else, Part: i + 1, Number: detail.Leaves[i].Number}
			res.Detail.Incomplete = d.at(leaves[i].Key).refusesAsIncomplete(&leaves[i], verdict)
			return
		}
		if answered += detail.Leaves[i].Bytes(); answered > MaxTxnRead {
			res.Verdict, res.Detail = TxnTooLarge, nil
			return
		}
	}
}

// Bytes is the size of the values in the answer.
func (l *Leaf) Bytes() int {
	n := len(l.Value.Data) + len(l.Reply)
	if l.Previous != nil {
		n += len(l.Previous.Data)
	}
	return n
}

func (c *Compare) holds(t *keyState) bool {
	version := t.value.Version
	if !t.exists {
		version = 0
	}
	switch c.Kind {
	case CompareAbsent:
		return !t.exists
	case ComparePresent:
		return t.exists
	case CompareVersionEqual:
		return version == c.Version
	case CompareVersionNotEqual:
		return version != c.Version
	case CompareVersionLess:
		return version < c.Version
	case CompareVersionGreater:
		return version > c.Version
	case CompareValueNotEqual:
		return !t.isString() || !bytes.Equal(t.value.Data, c.Value)
	}
	if !t.isString() {
		return false
	}
	order := bytes.Compare(t.value.Data, c.Value)
	return c.Kind == CompareValueEqual && order == 0 || c.Kind == CompareValueLess && order < 0 ||
		c.Kind == CompareValueGreater && order > 0
}

// leaf does what an operation does to its key, in memory.
func (d *decision) leaf(op *Op, version uint64) (Leaf, Verdict) {
	t := d.at(op.Key)
	switch {
	case op.spec() == collection.RenameFrom && t.value.Incomplete(): // its restore continues under this key (BK3)
		return Leaf{}, WrongType
	case op.Kind == OpCollection:
		if leaf, isRename := d.rename(op, t, version); isRename {
			return leaf, Applied
		}
		return d.command(op, t, version)
	case t.value.Collection && op.needsString():
		return Leaf{Number: int64(t.collectionType())}, WrongType
	}
	// A plain put or delete does not say whether there was a key: its caller may not
	// have the right to read.
	leaf := Leaf{Found: t.exists && (op.Kind != OpPut && op.Kind != OpDelete || op.Previous || op.Condition == IfPresent)}
	switch op.Kind {
	case OpGet:
		if t.exists {
			leaf.Value = t.value
		}
	case OpPut:
		leaf.keepPrevious(op, t)
		t.set(op.Value, op.deadline(d.now, t.value.Expires), version, ChangePut)
		t.value.Ephemeral = op.Expiry == WithOwner || op.Expiry == KeepExpiry && t.value.Ephemeral
	case OpDelete:
		leaf.keepPrevious(op, t)
		if d.holds(op, t) {
			t.delete()
		}
	case OpExpire:
		if t.exists {
			written := t.value.Written()
			t.set(t.value.Data, op.deadline(d.now, 0), version, ChangeDeadline)
			if d.rules >= Rules7 && written != version {
				t.value.DataVersion = written
			}
		}
	case OpAdd:
		sum, verdict := add(t, op.Delta)
		if verdict != Applied {
			return Leaf{}, verdict
		}
		leaf.Number = sum
		t.set(strconv.AppendInt(nil, sum, 10), t.value.Expires, version, ChangePut)
	}
	return leaf, Applied
}

func (l *Leaf) keepPrevious(op *Op, t *keyState) {
	if op.Previous && t.exists {
		v := t.value
		l.Previous = &v
	}
}

func (t *keyState) set(data []byte, expires, version uint64, kind ChangeKind) {
	staysCollection := t.value.Collection && kind == ChangeDeadline
	t.exists, t.value = true, Value{Version: version, Expires: expires, Ephemeral: t.value.Ephemeral, Collection: staysCollection, Data: data}
	if kind == ChangePut || t.changed != ChangePut && t.changed != ChangeCollection {
		t.changed = kind
	}
}

// deadline is the one that an operation gives its key, which has kept so far.
func (o *Op) deadline(now, kept uint64) uint64 {
	switch o.Expiry {
	case ExpireAfter:
		return min(now+o.TTL, MaxVersion)
	case ExpireAt:
		return o.TTL
	case KeepExpiry:
		return kept
	}
	return 0
}

// add is the sum of a stored number and delta. A number is what strconv writes:
// no plus sign, no leading zeros, no spaces.
func add(t *keyState, delta int64) (int64, Verdict) {
	var n int64
	if t.exists {
		var err error
		n, err = parseNumber(t.value.Data)
		if err != nil {
			return 0, NotANumber
		}
	}
	if delta > 0 && n > math.MaxInt64-delta || delta < 0 && n < math.MinInt64-delta {
		return 0, Overflow
	}
	return n + delta, Applied
}

func parseNumber(b []byte) (int64, error) {
	if len(b) > maxNumberBytes {
		return 0, strconv.ErrRange
	}
	n, err := strconv.ParseInt(string(b), 10, 64)
	if err == nil && strconv.FormatInt(n, 10) != string(b) {
		err = strconv.ErrSyntax
	}
	return n, err
}

// write puts what the operation did into the batch, each key once.
func (d *decision) write(version uint64) error {
	m := d.m
	if err := d.noteChanges(version); err != nil {
		return err
	}
	for i := range d.keys {
		t := &d.keys[i]
		if t.changed == 0 && !t.dirty {
			continue
		}
		if t.head != nil || t.elements != nil {
			if err := d.writeElements(t, createdID(version, i)); err != nil {
				return err
			}
		}
		if t.stored != 0 && t.stored != t.value.Expires {
			m.canceled = append(m.canceled, CanceledDeadline{d.slotOf(t.key), t.stored, t.version})
			if err := m.unindex(d.b, d.slotOf(t.key), t.stored, t.key); err != nil {
				return err
			}
		}
		if !t.exists {
			if err := m.remove(d.b, d.slotOf(t.key), t.key); err != nil {
				return err
			}
			continue
		}
		if err := m.set(d.b, d.slotOf(t.key), t.key, &t.value); err != nil {
			return err
		}
	}
	return nil
}

// noteChanges adds the changes of all versions to those of the entry, before any of them is written.
func (d *decision) noteChanges(version uint64) error {
	m, first := d.m, len(d.m.changes)
	m.changes = append(m.changes, d.earlier...)
	for i := range d.keys {
		if t := &d.keys[i]; t.changed != 0 {
			m.changes = append(m.changes, t.change(version))
		}
	}
	return m.recordPrevious(d.b, m.changes[first:])
}

// change describes what the current version has done to the key.
func (t *keyState) change(version uint64) Change {
	c := Change{Kind: t.changed, Version: version, Expires: t.value.Expires, Ephemeral: t.value.Ephemeral, Key: t.key}
	switch t.changed {
	case ChangePut:
		c.Value = t.value.Data
	case ChangeCollection:
		c.Value = t.takePatch()
	}
	t.origin = nil
	return c
}

// endVersion records the changes of the leaves that share a version. The store gets only the final state of
// each key, since nothing can read it in the middle of an entry.
func (d *decision) endVersion(leaves []Op, version uint64) {
	for i := range leaves {
		if t := d.at(leaves[i].Key); t.changed != 0 {
			d.earlier = append(d.earlier, t.change(version))
			t.changed, t.dirty = 0, true
		}
	}
}
