package state

import (
	"cmp"
	"encoding/binary"
	"errors"
	"fmt"
	"slices"

	"github.com/ringfort/ringfort/internal/kverr"
	"github.com/ringfort/ringfort/shardmap"
)

// Merge is one step by which a shard, the left one, takes in its right neighbour. It is an
// entry of its own, without operations.
//
// The right shard is frozen in its log. Once every node has that applied and durable, the
// left one's log decides: MergeCommit or MergeAbort, whichever is first. Each makes that the
// left shard's arc epoch rises, so none that was planned on the same records has an effect
// after it. No data is written again: the left shard's record grows over the right one's.
type Merge struct {
	Step MergeStep
	Term uint64 // the proposer led in; applied in no other
	// ShardTime is the proposer's, in µs.
	ShardTime uint64
	// Left and Right are the shards as the merge was planned on them (rule F2).
	Left, Right shardmap.Record
}

// MergeStep is what an entry of a merge does. Numbers are on disk.
type MergeStep uint8

// The steps, with the log that each belongs to.
const (
	// MergeFreeze, right: from here on the shard changes nothing and writes nothing.
	MergeFreeze MergeStep = 1
	// MergeCommit, left: the shard has the right one's slots and all that it remembers. If it was
	// planned on other members it is a MergeAbort.
	MergeCommit MergeStep = 2
	// MergeAbort, left: the right shard's slots stay its own.
	MergeAbort MergeStep = 3
	// MergeThaw, right, after MergeAbort only: the shard goes on. One that was never frozen
	// cannot be any more.
	MergeThaw MergeStep = 4
)

// An encoded merge:
//
//	format           u8 = 65
//	step             u8
//	term, shard time uvarints
//	left, right      as stored records, without their formats
const mergeFormat = splitFormat + 1

// AppendTo appends the encoded step to dst.
func (s *Merge) AppendTo(dst []byte) []byte { return s.appendFields(append(dst, mergeFormat)) }

func (s *Merge) appendFields(dst []byte) []byte {
	dst = binary.AppendUvarint(append(dst, byte(s.Step)), s.Term)
	dst = binary.AppendUvarint(dst, s.ShardTime)
	return appendRecordFields(appendRecordFields(dst, &s.Left), &s.Right)
}

// IsMerge reports whether the data of a log entry is a merge's.
func IsMerge(data []byte) bool { return len(data) > 0 && data[0] == mergeFormat }

// DecodeMerge is the inverse of AppendTo.
func DecodeMerge(b []byte) (Merge, error) {
	c, err := open("merge", b, mergeFormat)
	if err != nil {
		return Merge{}, err
	}
	s := c.merge()
	if err := c.finish("merge"); err != nil {
		return Merge{}, err
	}
	return s, s.check()
}

func (c *cursor) merge() Merge {
	s := Merge{Step: MergeStep(c.byte()), Term: c.uvarint(), ShardTime: c.limited(MaxVersion), Left: c.record(), Right: c.record()}
	if s.Step == 0 || s.Step > MergeThaw {
		c.invalidate()
	}
	return s
}

func (s *Merge) check() error {
	if err := checkRecord(&s.Left); err != nil {
		return err
	}
	return checkRecord(&s.Right)
}

// Fits reports whether two shards can be merged as they are planned on: neighbours, with
// voters on the same nodes and nothing else.
func (s *Merge) Fits() bool {
	if s.Left.Shard == s.Right.Shard || s.Right.Arc.From != s.Left.Arc.To || s.Right.Shard == shardmap.SystemShard ||
		len(s.Left.Replicas) != len(s.Right.Replicas) {
		return false
	}
	return !slices.ContainsFunc(s.Left.Replicas, func(r shardmap.Replica) bool {
		other, there := s.Right.On(r.Node)
		return !there || r.Role != shardmap.Voter || other.Role != shardmap.Voter
	})
}

// Same reports whether two steps are of one merge.
func (s *Merge) Same(o *Merge) bool { return sameArc(&s.Left, &o.Left) && sameArc(&s.Right, &o.Right) }

func sameArc(a, b *shardmap.Record) bool { return a.Shard == b.Shard && a.ArcEpoch == b.ArcEpoch }

// ErrNotFrozen says that a replica cannot follow a merge, since the right shard is not on its
// node as it was frozen on all others.
var ErrNotFrozen = errors.New("the shard to merge is not present on this node in its frozen state")

// ErrNeighbour marks an error of reading the right shard, which may be damaged where this one is sound.
var ErrNeighbour = errors.New("read the shard to merge")

// Frozen reports whether the shard changes nothing, since it is to be the right part of a
// merge.
func (l Lineage) Frozen() bool { return l.Merge.Step == MergeFreeze }

// ApplyMerge applies the entry of a merge, and reports whether it had an effect; Lineage has
// the step then. The caller ends its batch after it. r shows the store as it was committed
// last: when the step is MergeCommit the right shard has to be there, frozen. If it is not, this
// replica cannot know what the others do, and gets an error.
func (m *Machine) ApplyMerge(w Batch, r Reader, index, term uint64, data []byte) (done bool, err error) {
	m.marks, m.changes = m.marks[:0], m.changes[:0]
	if err := m.advance(index, term); err != nil {
		return false, err
	}
	s, err := DecodeMerge(data)
	if err != nil {
		return false, m.fail(err)
	}
	own := &s.Left
	if s.Step == MergeFreeze || s.Step == MergeThaw {
		own = &s.Right
	}
	if s.Term != term || own.Shard != m.record.Shard {
		return false, nil
	}
	switch s.Step {
	case MergeFreeze:
		done = !m.lineage.Frozen() && sameArc(own, &m.record) && own.MemberEpoch == m.record.MemberEpoch && s.Fits()
		if done {
			m.position.ShardTime = max(m.position.ShardTime, s.ShardTime)
			err = m.setLeaseSwitch(w, false) // the proposer has given its lease up (LL4)
		}
	case MergeThaw:
		return m.thaw(w, &s)
	default:
		if !m.decides(&s) {
			return false, nil
		}
		merged := false
		if s.Step == MergeCommit {
			merged, err = m.takeIn(w, r, &s)
		}
		if done = true; !merged { // it never will, and who asks sees it
			s.Step = MergeAbort
			m.record.ArcEpoch++
		}
	}
	if err != nil || !done {
		return false, m.fail(err)
	}
	m.lineage.Merge = s
	return true, m.fail(m.writeRecord(w))
}

// Takes reports whether a merge that was proposed in a term, if it is applied next, has the shard take in
// the right one.
func (m *Machine) Takes(s *Merge, term uint64) bool {
	return s.Step == MergeCommit && s.Term == term && s.Left.Shard == m.record.Shard && m.decides(s) && m.fits(s)
}

// decides reports whether the merge is still open, this shard being the left one.
func (m *Machine) decides(s *Merge) bool { return !m.lineage.Frozen() && sameArc(&s.Left, &m.record) }

func (m *Machine) fits(s *Merge) bool { return s.Left.MemberEpoch == m.record.MemberEpoch && s.Fits() }

// thaw lets the shard go on, and raises its arc epoch, so that a late freeze of the same
// merge has no effect. What a frozen shard has only in memory is written now.
func (m *Machine) thaw(w Batch, s *Merge) (done bool, err error) {
	if !sameArc(&s.Right, &m.record) || m.lineage.Frozen() && !m.lineage.Merge.Same(s) {
		return false, nil
	}
	m.sealed = false
	m.lineage.Merge = Merge{}
	m.record.ArcEpoch++
	m.value = appendConfiguration(m.value[:0], m.position.ConfigurationIndex, m.position.Configuration)
	if err := w.Set(ConfigurationKey(m.record.Arc.From), m.value); err != nil {
		return false, m.fail(err)
	}
	if m.lostWhileFrozen {
		if err := m.noteLostWrites(w); err != nil {
			return false, m.fail(err)
		}
	}
	return true, m.fail(m.writeRecord(w))
}

// takeIn makes the right shard part of this one, if the merge was planned on this one as it is.
// That must not depend on the right one's state: where it does not come about, that has gone on by
// the time that slower replicas get here. Who proposes the entry asks MayTakeIn first.
func (m *Machine) takeIn(w Writer, r Reader, s *Merge) (done bool, err error) {
	if !m.fits(s) {
		return false, nil
	}
	right, found, err := load(r, s.Right.Arc.From, m.requests.limits)
	if err != nil {
		return false, fmt.Errorf("%w: %w", ErrNeighbour, err)
	}
	if !found || !right.lineage.Frozen() || !right.lineage.Merge.Same(s) {
		return false, kverr.New(kverr.Internal, "shard %d: merge with shard %d: %w", s.Left.Shard, s.Right.Shard, ErrNotFrozen)
	}
	m.position.ShardTime = max(m.position.ShardTime, s.ShardTime, right.position.ShardTime)
	m.position.LastVersion = max(m.position.LastVersion, right.position.LastVersion)
	m.requests.unite(right.requests, m.position.Index, m.position.ShardTime)
	from := s.Right.Arc.From
	for _, key := range [][]byte{RecordKey(from), AppliedKey(from), ConfigurationKey(from)} {
		if err := w.Delete(key); err != nil {
			return false, err
		}
	}
	for p := right.requests.pages.oldest; p != nil; p = p.next {
		m.key = appendRequestKey(m.key[:0], from, p.index)
		if err := w.Delete(m.key); err != nil {
			return false, err
		}
	}
	if err := right.handOver(w, m, right.record.Arc); err != nil {
		return false, err
	}
	if err := m.mergeSite(w, right); err != nil {
		return false, err
	}
	if err := m.mergeRestore(w, right); err != nil {
		return false, err
	}
	m.deadlines = firstDeadlines{}
	m.record.Arc.To = s.Right.Arc.To
	m.record.ArcEpoch = max(m.record.ArcEpoch, s.Right.ArcEpoch) + 1
	m.lineage.SplitIndex, m.lineage.SplitTerm, m.lineage.Child = m.position.Index, m.position.Term, shardmap.Record{}
	err = m.pages.write(w, m.requests)
	m.trimScratch()
	return true, err
}

// MayTakeIn reports whether a shard whose request table has some size can take in the one whose
// first slot is from, which is frozen: what that remembers has to fit into one page, and both
// should have room for more.
func MayTakeIn(left RequestStats, r Reader, from shardmap.Slot) (bool, error) {
	right, found, err := Load(r, from)
	if err != nil || !found {
		return false, err
	}
	t, l := right.requests, &defaultLimits
	return t.records <= MaxEntryOps && left.Records+t.records < l.records && left.Clients+t.clients.count < l.clients &&
		left.Detail+t.detail < l.detail, nil
}

// open are the answers that are open, in the order of their versions.
func (t *table) open() (answers []recorded) {
	for p := t.pages.oldest; p != nil; p = p.next {
		for _, r := range p.recorded {
			if r.isOpen() {
				answers = append(answers, r)
			}
		}
	}
	slices.SortStableFunc(answers, func(a, b recorded) int { return cmp.Compare(a.version, b.version) })
	return answers
}

// unite takes in what another shard remembers of requests, as one page of the entry at index.
// Both may know the same answer, if one shard was split from the other.
func (t *table) unite(other *table, index, shardTime uint64) {
	t.begin(index, shardTime, 0)
	for p := other.pages.oldest; p != nil; p = p.next {
		for _, c := range p.mentions {
			if c.home != p {
				continue // a later page knows it better
			}
			own := t.clients.find(c.id, c.owner)
			if own == nil {
				own = t.clients.add(c.id, c.owner)
			}
			t.touch(own)
			t.closeBelow(own, c.lowestOpen)
			own.notAfter = max(own.notAfter, c.notAfter)
		}
	}
	if t.current != nil {
		t.current.merged = true
	}
	for _, r := range other.open() {
		own := t.clients.find(r.client.id, r.client.owner)
		if _, known := own.answers.find(r.number); !known && r.number >= own.lowestOpen {
			t.remember(recorded{client: own, number: r.number, version: r.version, detail: r.detail})
		}
	}
	t.commit()
}

// nothing is where a frozen shard writes: its neighbour may take its state at any moment.
type nothing struct{}

func (nothing) Set(_, _ []byte) error { return nil }
func (nothing) Delete([]byte) error   { return nil }

// Seam is the former boundary of two merged shards. Up to Version, both sides may have used the same
// version for different transactions.
type Seam struct {
	Slot    shardmap.Slot
	Version uint64
}
