package reclaim

import (
	"bytes"
	"cmp"
	"sync"
	"time"

	"github.com/ringfort/ringfort/raftstore/state"
	"github.com/ringfort/ringfort/shardmap"
)

const (
	// maxWeight bounds one proposal. A stored reply has the weight 1.
	maxWeight        = 256
	collectionWeight = 16

	// An audit looks at auditRecords records in each auditStep. The next begins auditPause after its end,
	// and only if the shard has changed.
	auditRecords = 64
	auditStep    = 200 * time.Millisecond
	auditPause   = time.Minute
	// The same while somebody waits for the space.
	urgentRecords = 1024
	urgentPause   = 5 * time.Second
)

// Shard is the current state of a shard.
type Shard struct {
	Store state.Records
	Slots shardmap.Arc
	Index uint64 // the applied index
	Time  uint64 // shard time in µs
	// Urgent says that disk space is low, or that an operator is compacting the node.
	Urgent bool
}

// Finder belongs to one replica. The zero value is ready for use. Only one goroutine calls Next.
type Finder struct {
	mu      sync.Mutex
	marked  map[shardmap.Slot]uint64 // when the first marker of each slot is due
	refused bool                     // a proposal has failed since the last audit began

	cursor  []byte // nil between audits
	audited uint64 // the index at which the last audit began
	auditAt uint64 // the shard time of its next step
}

// Note records a marker that has been committed to the store.
func (f *Finder) Note(g *state.Garbage) { f.note(shardmap.SlotOf(g.Key), g.Due) }

func (f *Finder) note(slot shardmap.Slot, due uint64) {
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.marked == nil {
		f.marked = make(map[shardmap.Slot]uint64)
	}
	if first, found := f.marked[slot]; !found || due < first {
		f.marked[slot] = due
	}
}

// Refused records that operations may not have been applied. The next audit finds them again.
func (f *Finder) Refused() {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.refused = true
}

type markedSlot struct {
	slot shardmap.Slot
	due  uint64 // of its first known marker
}

// takeDue removes and returns as many slots with a due marker as one proposal can serve.
func (f *Finder) takeDue(now uint64) (slots []markedSlot) {
	f.mu.Lock()
	defer f.mu.Unlock()
	for slot, due := range f.marked {
		if due <= now && len(slots) < maxWeight {
			slots = append(slots, markedSlot{slot, due})
			delete(f.marked, slot)
		}
	}
	return slots
}

// proposal is the operations that Next has found so far.
type proposal struct {
	ops    []state.Op
	weight int
}

func (p *proposal) full() bool { return p.weight >= maxWeight }

func (p *proposal) add(g *state.Garbage) {
	if p.ops = append(p.ops, g.Op()); g.Due == 0 {
		p.weight += collectionWeight
	} else {
		p.weight++
	}
}

// Next returns the operations to propose now. The caller waits for their result before it asks again.
func (f *Finder) Next(s Shard) ([]state.Op, error) {
	var p proposal
	err := f.audit(s, &p)
	for _, m := range f.takeDue(s.Time) {
		if s.Slots.Contains(m.slot) {
			err = cmp.Or(err, f.readMarkers(s, m.slot, m.due, &p))
		}
	}
	return p.ops, err
}

// readMarkers starts at a time, because a queue of large jobs leaves a tombstone before it for each pop.
func (f *Finder) readMarkers(s Shard, slot shardmap.Slot, since uint64, p *proposal) error {
	var damage error
	from, to := state.MarkerSpan(slot, since)
	err := s.Store.Walk(from, to, false, func(key, value []byte) bool {
		var g state.Garbage
		if g, _, damage = state.ParseGarbage(key, value); damage != nil {
			return false
		}
		if g.Due > s.Time || p.full() {
			f.note(slot, g.Due)
			return false
		}
		p.add(&g)
		return true
	})
	return cmp.Or(err, damage)
}

// audit takes the next step if it is due. It does not pause while it finds many orphans, as after FLUSHDB.
func (f *Finder) audit(s Shard, p *proposal) (err error) {
	records := auditRecords
	if s.Urgent {
		records, f.auditAt = urgentRecords, min(f.auditAt, s.Time+uint64(urgentPause.Microseconds()))
	}
	if s.Time < f.auditAt {
		return nil
	}
	if f.cursor == nil && f.auditAt != 0 {
		f.begin(s)
	}
	for i := 0; i < records && f.cursor != nil && !p.full() && err == nil; i++ {
		err = f.inspectNext(s, p)
	}
	if f.cursor == nil {
		f.auditAt = s.Time + uint64(auditPause.Microseconds())
	} else if !p.full() {
		f.auditAt = s.Time + uint64(auditStep.Microseconds())
	}
	return err
}

func (f *Finder) begin(s Shard) {
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.refused || f.audited != s.Index {
		f.cursor, _ = state.OwnerSpan(s.Slots.From)
		f.refused, f.audited = false, s.Index
	}
}

// inspectNext seeks once. It skips everything but owner records and markers.
func (f *Finder) inspectNext(s Shard, p *proposal) (err error) {
	var key, value []byte
	if _, end := state.Span(s.Slots); bytes.Compare(f.cursor, end) < 0 {
		key, value, err = firstRecord(s.Store, f.cursor, end)
	}
	if f.cursor = nil; err != nil || key == nil {
		return err
	}
	slot, err := state.SlotOfKey(key)
	switch from, to := state.OwnerSpan(slot); {
	case err != nil:
	case bytes.Compare(key, from) < 0:
		f.cursor = from
	case bytes.Compare(key, to) >= 0:
		f.cursor, _ = state.OwnerSpan(slot + 1)
	default:
		f.cursor = append(key, 0)
		err = f.inspect(s, slot, key, value, p)
	}
	return err
}

func (f *Finder) inspect(s Shard, slot shardmap.Slot, key, value []byte, p *proposal) error {
	g, marker, err := state.ParseGarbage(key, value)
	if err != nil {
		return err
	}
	if marker { // the others of its slot follow it
		f.note(slot, g.Due)
		f.cursor, _ = state.OwnerSpan(slot + 1)
		return nil
	}
	used, err := g.InUse(s.Store, slot)
	if err == nil && !used {
		p.add(&g)
	}
	return err
}
