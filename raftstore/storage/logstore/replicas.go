package logstore

import (
	"cmp"
	"maps"
	"math"
	"slices"
	"strings"
	"sync"

	"github.com/ringfort/ringfort/internal/kverr"
)

// InitialLog is where a new replica's log begins: nothing below Index exists, and
// no vote was given in a term above Term.
type InitialLog struct {
	Group, Replica, Index, Term uint64
}

// minInitialIndex: raft sends the entry at index 1 without comparing what comes
// before it, so a boundary there could be sent as an entry.
const minInitialIndex = 2

// CreateLogs creates logs in one synced batch (L2), all or none. A replica that was
// created with the same boundary is left as it is; a stored term or vote that is
// higher stays. Refused with kind Conflict: another boundary than the one that
// is stored, a group that holds another replica's log, and a replica that was
// retired or is in quarantine. When it returns, the high-water mark knows the
// groups.
func (d *DB) CreateLogs(logs []InitialLog) error {
	if len(logs) == 0 {
		return nil
	}
	o := &createOp{db: d}
	seen := make(map[uint64]bool, len(logs))
	for _, l := range logs {
		if l.Index < minInitialIndex || l.Term == 0 || l.Replica == 0 || seen[l.Group] {
			return kverr.New(kverr.Invalid, "logstore: the log of replica %d of group %d cannot begin at index %d, term %d (twice in one call: %t)",
				l.Replica, l.Group, l.Index, l.Term, seen[l.Group])
		}
		seen[l.Group] = true
		o.logs = append(o.logs, l)
	}
	return d.do(&request{op: o})
}

type createOp struct {
	db     *DB
	logs   []InitialLog
	groups []*Group
}

func (o *createOp) stage(b *batch) error {
	for i, initial := range o.logs {
		o.groups = append(o.groups, o.db.Group(initial.Group)) // not sooner: a retirement may come before
		s := &o.groups[i].state
		member := Member{initial.Group, initial.Replica}
		reason, quarantined := o.db.members.quarantine(member)
		switch {
		case o.db.members.isRetired(member):
			return refuse(kverr.Conflict, initial.Group, "replica %d was permanently retired and cannot be created again", initial.Replica)
		case quarantined:
			return refuse(kverr.Conflict, initial.Group, "replica %d is quarantined and cannot be created again: %s", initial.Replica, reason)
		case s.boundary != 0 && s.replica != initial.Replica:
			return refuse(kverr.Conflict, initial.Group, "this node has the log of replica %d; retire it before replica %d is created", s.replica, initial.Replica)
		case s.boundary != 0 && (s.boundary != initial.Index || s.boundaryTerm != initial.Term):
			return refuse(kverr.Conflict, initial.Group, "its log begins after index %d of term %d and cannot be created at %d of term %d",
				s.boundary, s.boundaryTerm, initial.Index, initial.Term)
		}
	}
	for i, initial := range o.logs {
		s := &o.groups[i].state
		if s.boundary == 0 {
			b.setRecord(recordKey(initial.Group, kindBoundary), numbers(initial.Index, initial.Term, initial.Replica))
		}
		if s.term < initial.Term {
			b.setRecord(recordKey(initial.Group, kindTerm), numbers(initial.Term))
		}
	}
	// A database that loses a new log looks like one that crashed before: the log
	// would be created again, without its votes. So the high-water mark knows every
	// group before it runs.
	b.writeHighWater = !b.empty()
	return nil
}

func (o *createOp) publish() {
	for i, initial := range o.logs {
		o.groups[i].change(func(s *logState) {
			if s.boundary == 0 {
				s.replica, s.floor = initial.Replica, initial.Index
				s.boundary, s.boundaryTerm = initial.Index, initial.Term
				s.last, s.lastTerm = initial.Index, initial.Term
				o.groups[i].sizes.reset(initial.Index)
			}
			s.term = max(s.term, initial.Term)
		})
		o.db.highWater.note(o.groups[i])
	}
}

// Member is one replica of a group. Ids of replicas are never used twice.
type Member struct {
	Group, Replica uint64
}

// QuarantinedMember is a replica whose data was found corrupt.
type QuarantinedMember struct {
	Member
	Reason string
}

func (m Member) compare(o Member) int {
	return cmp.Or(cmp.Compare(m.Group, o.Group), cmp.Compare(m.Replica, o.Replica))
}

// maxReason bounds the reason kept with a quarantine, in bytes.
const maxReason = 1024

// members is what is known of replicas for ever, whether they were here or not.
// The writer is the only one to change it.
type members struct {
	mu          sync.Mutex
	retired     map[Member]bool
	quarantined map[Member]string
}

func newMembers() *members {
	return &members{retired: make(map[Member]bool), quarantined: make(map[Member]string)}
}

func (ms *members) isRetired(m Member) bool {
	ms.mu.Lock()
	defer ms.mu.Unlock()
	return ms.retired[m]
}

func (ms *members) quarantine(m Member) (reason string, ok bool) {
	ms.mu.Lock()
	defer ms.mu.Unlock()
	reason, ok = ms.quarantined[m]
	return reason, ok
}

// weight grows with each retirement and each quarantine, also where one turns
// into the other, so a database that lost any of them has a smaller one (L3).
func (ms *members) weight() uint64 {
	ms.mu.Lock()
	defer ms.mu.Unlock()
	return 2*uint64(len(ms.retired)) + uint64(len(ms.quarantined))
}

// Retired lists all replicas that were retired here, in order.
func (d *DB) Retired() []Member {
	d.members.mu.Lock()
	defer d.members.mu.Unlock()
	return slices.SortedFunc(maps.Keys(d.members.retired), Member.compare)
}

// IsRetired reports whether a replica was retired here.
func (d *DB) IsRetired(m Member) bool { return d.members.isRetired(m) }

// Quarantined lists the replicas in quarantine, in order.
func (d *DB) Quarantined() []QuarantinedMember {
	d.members.mu.Lock()
	defer d.members.mu.Unlock()
	var list []QuarantinedMember
	for _, m := range slices.SortedFunc(maps.Keys(d.members.quarantined), Member.compare) {
		list = append(list, QuarantinedMember{m, d.members.quarantined[m]})
	}
	return list
}

// Retire remembers for ever, durably, that a replica was removed, whether it was
// ever here or not (F3). When the group's log is this replica's, its entries,
// term, vote, boundary, ingest marker and quarantine go in the same batch, and
// raft must have been shut down: from here on every call on its Group is
// refused, and DB.Group answers another one, for another replica. Repeating it
// is harmless.
func (d *DB) Retire(group, replica uint64) error {
	if replica == 0 {
		return kverr.New(kverr.Invalid, "logstore: group %d: invalid replica id 0", group)
	}
	return d.do(&request{op: &retireOp{db: d, member: Member{group, replica}}})
}

// Quarantine notes durably that a replica's data is corrupt, until it is
// retired: it cannot be created and does not vote any more. The first reason stays.
// A retired replica is left as it is.
func (d *DB) Quarantine(group, replica uint64, reason string) error {
	if replica == 0 {
		return kverr.New(kverr.Invalid, "logstore: group %d: invalid replica id 0", group)
	}
	if len(reason) > maxReason {
		reason = strings.ToValidUTF8(reason[:maxReason], "")
	}
	return d.do(&request{op: &quarantineOp{db: d, member: Member{group, replica}, reason: reason}})
}

// do is submit for callers that are not raft.
func (d *DB) do(r *request) error {
	err := d.submit(r)
	if err == errUnanswered {
		return d.unanswered()
	}
	return err
}

// retireOp runs in a batch of its own.
type retireOp struct {
	db     *DB
	member Member
	log    *Group // the replica's log, nil when it is not here
	done   bool   // there was nothing to do
}

func (o *retireOp) stage(b *batch) error {
	if o.done = o.db.members.isRetired(o.member); o.done {
		return nil
	}
	if g := o.db.find(o.member.Group); g != nil && g.state.replica == o.member.Replica {
		o.log = g
		// L3: before the batch, or a crash after it would look like a loss.
		if err := o.db.highWater.forget(g.id); err != nil {
			return err
		}
		for k := kindBoundary; k <= kindCommitted; k++ {
			b.deleteRecord(recordKey(g.id, k))
		}
		b.deleteEntries(g.id, 0, math.MaxUint64)
		g.change(func(s *logState) {
			*s = logState{retired: true, replica: s.replica, truncations: s.truncations + 1}
			g.sizes.reset(0)
		})
	}
	b.setRecord(memberKey(kindRetired, o.member), nil)
	b.deleteRecord(memberKey(kindQuarantined, o.member))
	b.writeHighWater = true
	return nil
}

func (o *retireOp) publish() {
	if o.done {
		return
	}
	d := o.db
	d.members.mu.Lock()
	d.members.retired[o.member] = true
	delete(d.members.quarantined, o.member)
	d.members.mu.Unlock()
	d.highWater.noteMembers(d.members)
	if o.log != nil {
		d.mu.Lock()
		delete(d.mu.groups, o.log.id)
		d.mu.Unlock()
		d.wakeSweeper()
	}
}

// quarantineOp runs in a batch of its own.
type quarantineOp struct {
	db     *DB
	member Member
	reason string
	done   bool
}

func (o *quarantineOp) stage(b *batch) error {
	_, already := o.db.members.quarantine(o.member)
	if o.done = already || o.db.members.isRetired(o.member); o.done {
		return nil
	}
	b.setRecord(memberKey(kindQuarantined, o.member), []byte(o.reason))
	b.writeHighWater = true
	return nil
}

func (o *quarantineOp) publish() {
	if o.done {
		return
	}
	o.db.members.mu.Lock()
	o.db.members.quarantined[o.member] = o.reason
	o.db.members.mu.Unlock()
	o.db.highWater.noteMembers(o.db.members)
}

// loadMember reads a record of what is known of a replica.
func (d *DB) loadMember(key, value []byte) error {
	k, m, known := parseMemberKey(key)
	if !known || k != kindRetired && k != kindQuarantined {
		return d.unknownKey(key)
	}
	body, err := unseal(key, value)
	if err == nil && k == kindRetired {
		err = readNumbers(body)
	}
	if err != nil {
		return d.damaged(m.Group, key, err)
	}
	if k == kindRetired {
		d.members.retired[m] = true
	} else {
		d.members.quarantined[m] = string(body)
	}
	return nil
}
