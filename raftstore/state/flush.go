package state

import (
	"slices"

	"github.com/ringfort/ringfort/internal/collection"
	"github.com/ringfort/ringfort/internal/database"
	"github.com/ringfort/ringfort/internal/slottag"
	"github.com/ringfort/ringfort/shardmap"
)

// This file locks and empties whole databases, as a shard's part of a flush. Package txn runs the flush
// as a transaction (docs/design/transactions.md).

// Databases is a set of databases, with one bit for each.
type Databases uint16

// DatabasesOf returns the set of the given databases.
func DatabasesOf(numbers ...database.Number) (set Databases) {
	for _, n := range numbers {
		set |= 1 << n
	}
	return set
}

// Has reports whether a database is in the set.
func (d Databases) Has(n database.Number) bool { return d&(1<<n) != 0 }

// Flush selects all keys of some databases in some slots.
type Flush struct {
	Databases Databases
	Slots     shardmap.Arc
}

// FlushOf returns what a ChangeFlush or an OpFlush with this key deletes.
func FlushOf(key []byte) Flush {
	db, _ := database.Split(key)
	slot := shardmap.SlotOf(key)
	return Flush{DatabasesOf(db), shardmap.Arc{From: slot, To: slot + 1}}
}

// FlushKey is the inverse of FlushOf.
func FlushKey(db database.Number, slot shardmap.Slot) []byte {
	return db.Store([]byte(slottag.Of(slot)))
}

// Covers reports whether the flush deletes a stored key.
func (f Flush) Covers(key []byte) bool {
	db, _ := database.Split(key)
	return f.Databases.Has(db) && f.Slots.Contains(shardmap.SlotOf(key))
}

// Meets reports whether the flush covers any key of an operation.
func (f Flush) Meets(op *Op) bool {
	for key := range op.Keys() {
		if f.Covers(key) {
			return true
		}
	}
	return false
}

// Reaches reports whether the flush's databases have any stored key in [from, to). An empty to has no bound.
func (f Flush) Reaches(from, to string) bool {
	return slices.ContainsFunc(f.ranges(), func(r databaseRange) bool {
		return (to == "" || r.From < to) && (r.To == "" || from < r.To)
	})
}

// databaseRange is stored keys of one database. Database 0 has two, with all others between them.
type databaseRange struct {
	database.Range
	db database.Number
}

var allRanges = func() (all []databaseRange) {
	for db := range database.Count {
		all = append(all, databaseRange{db.StoreRange(database.Range{})[0], db})
	}
	return append(all, databaseRange{database.Range{From: database.Gap.To}, 0})
}()

// ranges returns those of the flush's databases in ascending order.
func (f Flush) ranges() []databaseRange {
	return slices.DeleteFunc(slices.Clone(allRanges), func(r databaseRange) bool { return !f.Databases.Has(r.db) })
}

func (f Flush) valid() bool {
	return f.Databases != 0 && f.Slots.Valid() && f.Slots.To <= shardmap.Slots
}

func (f Flush) appendTo(dst []byte) []byte {
	return appendUvarints(dst, uint64(f.Databases), uint64(f.Slots.From), uint64(f.Slots.To))
}

func (c *cursor) flush() *Flush {
	f := &Flush{Databases: Databases(c.limited(1<<database.Count - 1))}
	f.Slots = shardmap.Arc{From: c.slot(), To: c.slot()}
	if !f.valid() {
		c.invalidate()
	}
	return f
}

// flushLocks reports whether the lock of a flush covers any key of an operation.
func (o *openTxns) flushLocks(op *Op) bool {
	for _, i := range o.flushes {
		if i.Flush.Meets(op) {
			return true
		}
	}
	return false
}

// beginFlush applies a StepBeginFlush.
func (m *Machine) beginFlush(b Batch, s *Step, res *Result, out *StepResult) error {
	if len(m.open.records) >= MaxTxnRecords || m.open.records[s.Attempt] != nil {
		res.Verdict = LocksFull
		return nil
	}
	if err := m.lockFlush(b, s, res, out); err != nil || res.Verdict != Applied {
		return err
	}
	return m.putTxnRecord(b, &TxnRecord{Attempt: s.Attempt, Home: s.Home, Parts: s.Parts})
}

// lockFlush applies a StepLockFlush. The lock comes before the vote, so that a stream of transactions
// cannot keep the flush waiting.
func (m *Machine) lockFlush(b Batch, s *Step, res *Result, out *StepResult) (err error) {
	f := s.Flush
	competes := func(other *Intent) bool {
		return other.Flush.Databases&f.Databases != 0 && other.Flush.Slots.Overlaps(f.Slots)
	}
	intent := m.open.intents[intentID{s.Attempt, f.Slots.From}]
	switch {
	case intent != nil:
	case m.site.mode != Serving:
		res.Verdict = NotPrimary
		return nil
	case m.restore.closes():
		res.Verdict = Restoring
		return nil
	case slices.ContainsFunc(m.open.flushes, competes):
		res.Verdict = Aborted
		return nil
	default:
		if intent, err = m.newFlushLock(b, s); err != nil {
			return err
		}
	}
	res.Detail.Number = int64(intent.Version)
	for key := range m.open.locked {
		if f.Covers([]byte(key)) { // FL2: its transaction may have committed elsewhere
			return nil
		}
	}
	spans, err := f.survey(b)
	out.Vote = new(Vote)
	out.Applied = len(slices.CompactFunc(spans, func(a, b flushSpan) bool { return a.slot == b.slot }))
	return err
}

func (m *Machine) newFlushLock(w Writer, s *Step) (*Intent, error) {
	version, err := m.nextVersion()
	if err != nil {
		return nil, err
	}
	stored := s.Flush.appendTo(appendUvarints([]byte{flushIntentFormat}, uint64(s.Home), version))
	intent, err := decodeFlushIntent(intentID{s.Attempt, s.Flush.Slots.From}, stored)
	if err != nil {
		return nil, err
	}
	return intent, m.putIntent(w, intent)
}

// The stored lock of a flush is the format, followed by home, version, databases and slots as uvarints.
func decodeFlushIntent(id intentID, b []byte) (*Intent, error) {
	c := cursor{b: b[1:]}
	i := &Intent{Attempt: id.attempt, Slot: id.slot, Home: c.slot(), Version: c.limited(MaxVersion), Flush: c.flush(), stored: b}
	return i, c.finish("stored lock of a flush")
}

// flushSpan is the keys of a databaseRange in one slot.
type flushSpan struct {
	databaseRange
	slot shardmap.Slot
}

func (s flushSpan) bounds() (from, to []byte) {
	from = DataKey(nil, s.slot, []byte(s.From))
	if s.To == "" {
		return from, AppendDataEnd(nil, s.slot)
	}
	return from, DataKey(nil, s.slot, []byte(s.To))
}

// survey returns the spans that have keys, in ascending order. It takes a few seeks for each slot that is
// in use, however many keys there are.
func (f Flush) survey(store Records) (spans []flushSpan, _ error) {
	ranges := f.ranges()
	_, end := Span(f.Slots)
	for slot, i := f.Slots.From, 0; slot < f.Slots.To; {
		span := flushSpan{ranges[i], slot}
		from, to := span.bounds()
		next, inSpan := f.Slots.To, false
		err := store.Walk(from, end, false, func(key, _ []byte) bool {
			next, _ = SlotOfKey(key) // a malformed key counts as one of this slot
			inSpan = string(key) < string(to)
			return false
		})
		if err != nil {
			return nil, err
		}
		if inSpan {
			spans = append(spans, span)
		}
		i++
		if next > slot || i == len(ranges) {
			slot, i = max(next, slot+1), 0
		}
	}
	return spans, nil
}

// Up to these bounds, a shard deletes the keys of a flush one by one, so that watches see each of them.
// They decide what is applied.
const (
	MaxListedFlush      = 1024
	maxListedFlushBytes = 16 << 20 // of their values, which the listing reads
)

// listKeys returns the keys in the spans, or false if they exceed the bounds.
func listKeys(store Records, spans []flushSpan) (keys [][]byte, all bool, err error) {
	bytes := 0
	all = len(spans) <= MaxListedFlush
	for i := 0; i < len(spans) && all && err == nil; i++ {
		from, to := spans[i].bounds()
		err = store.Walk(from, to, false, func(key, value []byte) bool {
			keys = append(keys, slices.Clone(key[keyHeader:]))
			bytes += len(value)
			all = len(keys) <= MaxListedFlush && bytes <= maxListedFlushBytes
			return all
		})
	}
	return keys, all, err
}

// applyFlush deletes the keys of a flush. As after a plain delete, the leader finds their deadlines and
// the elements of collections later.
func (m *Machine) applyFlush(b Batch, f Flush, version uint64) error {
	spans, err := f.survey(b)
	if err != nil {
		return err
	}
	keys, all, err := listKeys(b, spans)
	if err != nil {
		return err
	}
	m.spent.Add(collection.Cost{Steps: len(spans) + len(keys)})
	if !all {
		return m.deleteSpans(b, f, spans, version)
	}
	for _, key := range keys {
		if err := m.write(b, shardmap.SlotOf(key), &Op{Kind: OpDelete, Key: key}, version); err != nil {
			return err
		}
	}
	return nil
}

// deleteSpans reads nothing, because each read of a batch pays for all range deletions in it.
func (m *Machine) deleteSpans(b Batch, f Flush, spans []flushSpan, version uint64) error {
	var noted Databases // in the current slot
	for i, span := range spans {
		from, to := span.bounds()
		if err := deleteRange(b, from, to); err != nil {
			return err
		}
		if i > 0 && spans[i-1].slot != span.slot {
			noted = 0
		}
		if !noted.Has(span.db) {
			noted |= DatabasesOf(span.db)
			m.changes = append(m.changes, Change{Kind: ChangeFlush, Version: version, Key: FlushKey(span.db, span.slot)})
		}
	}
	for name := range m.ephemeral.byKey {
		if key := []byte(name); f.Covers(key) {
			if err := m.unregister(b, key); err != nil {
				return err
			}
		}
	}
	return nil
}

// replayFlush applies an OpFlush.
func (m *Machine) replayFlush(b Batch, op *Op) (Result, error) {
	version, err := m.nextVersion()
	if err != nil {
		return Result{}, err
	}
	return Result{Verdict: Applied, Version: version}, m.applyFlush(b, FlushOf(op.Key), version)
}
