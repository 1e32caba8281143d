package state

import (
	"cmp"
	"encoding/binary"
	"errors"
	"slices"

	"github.com/ringfort/ringfort/internal/collection"
	"github.com/ringfort/ringfort/shardmap"
)

// Machine is the state machine of one shard on one replica. It is used by one
// goroutine at a time.
type Machine struct {
	record    shardmap.Record
	lineage   Lineage
	position  AppliedState
	written   AppliedState // as of the last Finish or Load
	requests  *table
	pages     pageWriter
	prefixes  []string
	leased    bool // see LeaderLeases
	site      site
	restore   restoreState
	open      openTxns
	ephemeral registrations
	deadlines firstDeadlines
	sealed    bool  // the freeze is written: nothing else is, before the thaw
	err       error // set once; memory and batch may disagree from then on

	lostWhileFrozen bool // see noteLostWrites

	marks      []VerifyID         // of the last entry applied
	changes    []Change           // likewise
	garbage    []Garbage          // likewise
	spent      collection.Cost    // likewise
	rules      Rules              // likewise
	faults     []error            // likewise
	unranked   [][]byte           // likewise
	resolved   collection.Cost    // the part of spent that went into applying intents
	canceled   []CanceledDeadline // of the last entry applied
	previous   previousBudget
	key, value []byte // scratch
}

// Load reads the machine of the shard whose arc begins at from; found is false
// when there is none. An error of kind Format or Internal means that the state
// cannot be trusted and the replica must not start.
func Load(r Reader, from shardmap.Slot) (m *Machine, found bool, err error) {
	return load(r, from, defaultLimits)
}

func load(r Reader, from shardmap.Slot, l limits) (*Machine, bool, error) {
	rec, lineage, found, err := ReadLineage(r, from)
	if err != nil {
		return nil, false, err
	}
	position, applied, err := LoadApplied(r, from)
	if err != nil {
		return nil, false, err
	}
	if found != applied {
		return nil, false, corrupt("slot %d has a record (%t) without an applied position (%t) or the reverse: "+
			"they were not written in one batch", from, found, applied)
	}
	if !found {
		return nil, false, nil
	}
	requests, err := loadTable(r, from, &position, l)
	if err != nil {
		return nil, false, err
	}
	prefixes, err := loadPrefixes(r, from)
	if err != nil {
		return nil, false, err
	}
	leased, err := loadLeaseSwitch(r, from)
	if err != nil {
		return nil, false, err
	}
	site, err := loadSite(r, rec.Arc)
	if err != nil {
		return nil, false, err
	}
	restore, err := loadRestore(r, from)
	if err != nil {
		return nil, false, err
	}
	txns, err := loadOpenTxns(r, rec.Arc)
	if err != nil {
		return nil, false, err
	}
	ephemeral, err := loadRegistrations(r, rec.Arc)
	if err != nil {
		return nil, false, err
	}
	return &Machine{
		record: rec, lineage: lineage, position: position, written: position, requests: requests, prefixes: prefixes, open: txns,
		ephemeral: ephemeral, leased: leased, site: site, restore: restore, sealed: lineage.Frozen(), pages: pageWriter{from: from},
		deadlines: firstDeadlines{complete: position.LastVersion == 0}, // a new shard has no keys
	}, true, nil
}

// Record is the shard's record, shared and read-only.
func (m *Machine) Record() shardmap.Record { return m.record }

// Applied is the index and term of the last entry applied.
func (m *Machine) Applied() (index, term uint64) { return m.position.Index, m.position.Term }

// ShardTime is the shard's clock in µs as of the last entry applied.
func (m *Machine) ShardTime() uint64 { return m.position.ShardTime }

// LastVersion is the highest version given out, 0 before the first write.
func (m *Machine) LastVersion() uint64 { return m.position.LastVersion }

// Configuration is the latest raft configuration, shared and read-only, and the
// index of the entry that brought it.
func (m *Machine) Configuration() (raw []byte, index uint64) {
	return m.position.Configuration, m.position.ConfigurationIndex
}

// Verifications are the ids of those in the last entry applied, until the next one is.
// They ask for the state at exactly that entry's index, so the caller ends its batch
// there.
func (m *Machine) Verifications() []VerifyID { return m.marks }

// Requests is the size of the request table.
func (m *Machine) Requests() RequestStats { return m.requests.stats() }

// ApplyConfiguration records a raft configuration entry, and the members that it names
// in the shard's record.
func (m *Machine) ApplyConfiguration(w Writer, index, term uint64, configuration []byte, members []shardmap.Replica) error {
	if err := m.advance(index, term); err != nil {
		return err
	}
	if m.sealed {
		w = nothing{}
	}
	if err := checkConfiguration(configuration); err != nil {
		return m.fail(err)
	}
	m.position.Configuration = append([]byte(nil), configuration...)
	m.position.ConfigurationIndex = index
	m.value = appendConfiguration(m.value[:0], index, configuration)
	if err := w.Set(ConfigurationKey(m.record.Arc.From), m.value); err != nil {
		return m.fail(err)
	}
	return m.fail(m.changeMembers(w, members))
}

// changeMembers replaces the record's replicas, unless they are the same. Those that stay
// keep their order, for the first is the preferred leader.
func (m *Machine) changeMembers(w Writer, members []shardmap.Replica) error {
	changed := m.record
	changed.Replicas = nil
	add := func(r shardmap.Replica) { changed.Replicas = append(changed.Replicas, r) }
	same := func(a shardmap.Replica) func(shardmap.Replica) bool {
		return func(b shardmap.Replica) bool { return a.ID == b.ID }
	}
	for _, r := range m.record.Replicas {
		if i := slices.IndexFunc(members, same(r)); i >= 0 {
			add(members[i])
		}
	}
	for _, r := range members {
		if !slices.ContainsFunc(m.record.Replicas, same(r)) {
			add(r)
		}
	}
	if slices.Equal(changed.Replicas, m.record.Replicas) {
		return nil
	}
	changed.MemberEpoch++
	if err := checkRecord(&changed); err != nil {
		return err
	}
	m.record = changed
	return m.writeRecord(w)
}

// RaiseMemberEpoch gives the record at least this member epoch. A shard that is recovered
// from one replica may have had changes of members that this one never heard of.
func (m *Machine) RaiseMemberEpoch(w Writer, epoch uint64) error {
	if m.err != nil || m.record.MemberEpoch >= epoch {
		return m.err
	}
	if m.sealed {
		w = nothing{}
	}
	m.record.MemberEpoch = epoch
	return m.fail(m.writeRecord(w))
}

func (m *Machine) writeRecord(w Writer) error {
	m.value = appendLineage(m.value[:0], &m.record, &m.lineage)
	return w.Set(RecordKey(m.record.Arc.From), m.value)
}

// Finish writes the applied position and the new pages of the request table, once for all entries
// applied to w since the last Finish. RS1: it must go into the same batch as their effects, and the
// batch must not be committed without it.
func (m *Machine) Finish(w Writer) error {
	if m.err != nil || m.sealed || m.position.Index == m.written.Index {
		return m.err
	}
	if err := m.open.writer.flush(w); err != nil {
		return m.fail(err)
	}
	if err := m.position.follows(&m.written); err != nil {
		return m.fail(err)
	}
	if err := m.pages.flush(w); err != nil {
		return m.fail(err)
	}
	m.value = m.position.appendPosition(m.value[:0])
	if err := w.Set(AppliedKey(m.record.Arc.From), m.value); err != nil {
		return m.fail(err)
	}
	m.written, m.sealed = m.position, m.lineage.Frozen()
	return nil
}

// advance moves to the entry at index, before it is applied.
func (m *Machine) advance(index, term uint64) error {
	if m.err != nil {
		return m.err
	}
	if index <= m.position.Index || term < m.position.Term {
		return m.fail(corrupt("entry (index %d, term %d) comes after (%d, %d) was applied",
			index, term, m.position.Index, m.position.Term))
	}
	m.position.Index, m.position.Term = index, term
	return nil
}

// fail keeps the first error: after it nothing may be applied or finished.
func (m *Machine) fail(err error) error {
	if m.err == nil {
		m.err = err
	}
	return err
}

// maxScratch is how much of a large value's buffer is kept for the next entry.
const maxScratch = 64 << 10

// ApplyEntry applies the entry of one Raft log entry: index and term are the
// log's, data is what AppendTo wrote. It returns the decoded entry, which
// aliases data, and one result per operation.
//
// Everything is decided from the entries so far and nothing else (RS2). An
// error means damage, a format of a newer build or a failing writer: some
// replicas might decide otherwise, so the caller must stop the group. The
// machine refuses all further work with the same error.
func (m *Machine) ApplyEntry(b Batch, index, term uint64, data []byte) (Entry, []Result, error) {
	m.marks, m.changes, m.open.changes = m.marks[:0], m.changes[:0], LockChanges{}
	m.ephemeral.changes, m.resolved = nil, collection.Cost{}
	m.canceled = m.canceled[:0]
	m.garbage, m.spent, m.faults, m.unranked = nil, collection.Cost{}, nil, nil
	if err := m.advance(index, term); err != nil {
		return Entry{}, nil, err
	}
	e, err := DecodeEntry(data)
	if err != nil {
		return Entry{}, nil, m.fail(err)
	}
	results := make([]Result, len(e.Ops))
	if e.Term != term || m.lineage.Frozen() {
		// Raft stamped the entry with a later term than its proposer led in: what
		// the proposer knew, its shard time too, may be outdated by a leader between.
		// Or the shard was frozen meanwhile.
		for i := range results {
			results[i].Verdict = Superseded
		}
		return e, results, nil
	}
	if err := m.applyOps(b, &e, results); err != nil {
		return Entry{}, nil, m.fail(err)
	}
	return e, results, nil
}

func (m *Machine) applyOps(b Batch, e *Entry, results []Result) error {
	m.rules, m.requests.rules = e.Rules, e.Rules
	m.previous = previousBudget{prefixes: e.Previous, bytes: MaxPreviousBytes}
	m.position.ShardTime = max(m.position.ShardTime, e.ShardTime)
	m.requests.begin(m.position.Index, m.position.ShardTime, len(e.Ops))
	m.requests.bounds = m.requests.limits.within(m.requestRoom())
	blocked := 0
	for i := range e.Ops {
		if blocked = max(blocked-1, m.blockedChain(b, e.Ops[i:])); blocked > 0 {
			results[i].Verdict = Locked
			continue
		}
		if i > 0 && e.Ops[i].Chained && (results[i-1].Verdict == Busy || results[i-1].Verdict == Unindexed) { // it must not overtake
			results[i].Verdict = Busy
			continue
		}
		res, err := m.applyOp(b, &e.Ops[i])
		if err != nil || m.err != nil {
			return cmp.Or(m.err, err)
		}
		results[i] = res
	}
	m.requests.commit()
	err := errors.Join(m.releaseReplies(b), m.pages.write(b, m.requests))
	m.trimScratch()
	return err
}

func (m *Machine) applyOp(b Batch, op *Op) (Result, error) {
	if op.Kind == OpVerify {
		m.marks = append(m.marks, VerifyID(op.Key))
		return Result{Verdict: Applied}, nil
	}
	if op.Kind == OpLeasePrefixes {
		return Result{Verdict: Applied}, m.setPrefixes(b, op.Key)
	}
	if op.Kind == OpStep {
		return m.applyStep(b, op)
	}
	if op.Kind == OpReplay {
		return m.applyReplay(b, op)
	}
	slot := SlotFor(m.record.Shard, op.Key)
	if !m.record.Arc.Contains(slot) {
		return Result{Verdict: WrongShard}, nil
	}
	numbered := op.Request.Number != 0
	if numbered {
		if known, admitted := m.requests.admit(&op.Request, op.mayDetail(), m.position.ShardTime); !admitted {
			if known.Detail != nil && known.Detail.Dropped && op.usesCollections() {
				return m.unspill(b, slot, op, known)
			}
			return known, nil
		}
	}
	if m.site.refuses(op.Kind) {
		return Result{Verdict: NotPrimary}, nil
	}
	if refusal := m.restore.refusal(slot, op); refusal != 0 {
		return Result{Verdict: refusal}, nil
	}
	if m.blocks(b, op) {
		return Result{Verdict: Locked}, nil // not recorded, so that a retry can succeed
	}
	if op.Expiry == WithOwner && !m.ephemeral.hasRoom(op, m.rules, m.rules.Room(m.record.Arc)) {
		return Result{Verdict: EphemeralFull}, nil // likewise
	}
	collections := op.usesCollections()
	if collections && m.busy() {
		return Result{Verdict: Busy}, nil // likewise
	}
	res, err := m.perform(b, slot, op)
	if err == nil && !res.Verdict.Decided() {
		return res, nil // likewise
	}
	var place replyPlace
	if err == nil && collections && numbered {
		place, err = m.spill(b, slot, op, &res)
	}
	if err == nil && op.Expiry == WithOwner && res.Verdict == Applied {
		err = m.register(b, op, res.Version)
	}
	if err != nil {
		return Result{}, err
	}
	if numbered {
		m.requests.recordAt(&op.Request, &res, place)
	}
	return res, nil
}

// perform puts an operation's effect into the batch.
func (m *Machine) perform(b Batch, slot shardmap.Slot, op *Op) (Result, error) {
	if op.Kind == OpSweep {
		return m.sweep(b, slot, op)
	}
	if op.Kind == OpEvict {
		return m.evict(b, slot, op)
	}
	if op.Kind == OpReclaim {
		return Result{Verdict: Applied}, m.reclaim(b, slot, op)
	}
	if op.Kind == OpUnindex {
		return Result{Verdict: Applied}, m.unindexStale(b, slot, op)
	}
	if op.Kind == OpBuildRanks {
		return m.buildRanks(b, slot, op)
	}
	if op.reads() {
		return m.decide(b, slot, op)
	}
	if err := m.expireIfDue(b, slot, op.Key); err != nil {
		return Result{}, err
	}
	version, err := m.nextVersion()
	if err != nil {
		return Result{}, err
	}
	return Result{Verdict: Applied, Version: version}, m.write(b, slot, op, version)
}

// nextVersion gives out a version. What is decided takes one even where nothing
// changes: it is the decision's place among the shard's writes.
func (m *Machine) nextVersion() (uint64, error) {
	version := max(m.position.ShardTime, m.position.LastVersion+1)
	if version > MaxVersion {
		return 0, corrupt("shard %d has used up its versions", m.record.Shard)
	}
	m.position.LastVersion = version
	return version, nil
}

// write puts a plain put or delete into the batch.
func (m *Machine) write(w Batch, slot shardmap.Slot, op *Op, version uint64) error {
	if op.Kind == OpDelete {
		m.changed(w, Change{Kind: ChangeDelete, Version: version, Key: op.Key})
		return m.remove(w, slot, op.Key)
	}
	v := Value{Version: version, Expires: op.deadline(m.position.ShardTime, 0), Ephemeral: op.Expiry == WithOwner, Data: op.Value}
	m.changed(w, Change{Kind: ChangePut, Version: version, Expires: v.Expires, Ephemeral: v.Ephemeral, Key: op.Key, Value: op.Value})
	return m.set(w, slot, op.Key, &v)
}

// remove deletes a key, and its registration if it is ephemeral.
func (m *Machine) remove(w Batch, slot shardmap.Slot, key []byte) error {
	if err := m.keepLastHead(w, slot, key); err != nil {
		return err
	}
	if err := m.unregister(w, key); err != nil {
		return err
	}
	m.key = DataKey(m.key[:0], slot, key)
	return w.Delete(m.key)
}

// set writes a value, and its deadline into the index.
func (m *Machine) set(w Writer, slot shardmap.Slot, key []byte, v *Value) error {
	if !v.Ephemeral {
		if err := m.unregister(w, key); err != nil {
			return err
		}
	}
	m.key = DataKey(m.key[:0], slot, key)
	if err := m.writeValue(w, m.key, *v); err != nil || v.Expires == 0 {
		return err
	}
	m.deadlines.added(slot, v.Expires)
	m.key = DeadlineKey(m.key[:0], slot, v.Expires, key)
	return w.Set(m.key, deadlineFormat)
}

// writeValue sets a data key. The data of a string does not pass through the scratch buffer.
func (m *Machine) writeValue(w Writer, key []byte, v Value) error {
	if setter, capable := w.(StringSetter); capable && !v.Collection {
		header := v
		header.Data = nil
		m.value = header.AppendTo(m.value[:0])
		return setter.SetString(key, m.value, v.Data)
	}
	m.value = v.AppendTo(m.value[:0])
	return w.Set(key, m.value)
}

func (m *Machine) trimScratch() {
	if cap(m.value) > maxScratch {
		m.value = nil
	}
}

// The stored position: format u8 = 1, then index, term, shard time and last
// version as uvarints. The stored configuration: format u8 = 1, index as
// uvarint, the configuration to the end.
const (
	appliedFormat       = 1
	configurationFormat = 1
)

// AppliedState is how far a shard has applied its log. All of it is equal on all
// replicas that have applied the same index.
type AppliedState struct {
	Index       uint64 // of the last entry applied
	Term        uint64 // of that entry
	ShardTime   uint64 // µs; never falls
	LastVersion uint64 // given out; never falls

	Configuration      []byte // the latest raft configuration, as raft encodes it
	ConfigurationIndex uint64 // of the entry that brought it
}

// LoadApplied reads how far the shard whose arc begins at from had applied its
// log in the reader's view; found is false when there is no shard. It costs two
// point reads.
func LoadApplied(r Reader, from shardmap.Slot) (a AppliedState, found bool, err error) {
	if a, found, err = LoadPosition(r, from); err != nil || !found {
		return AppliedState{}, false, err
	}
	b, found, err := r.Get(ConfigurationKey(from))
	if err != nil {
		return AppliedState{}, false, err
	}
	if !found {
		return AppliedState{}, false, corrupt("slot %d has an applied position and no configuration", from)
	}
	if a.Configuration, a.ConfigurationIndex, err = decodeConfiguration(b); err != nil {
		return AppliedState{}, false, err
	}
	if a.ConfigurationIndex > a.Index {
		return AppliedState{}, false, corrupt("configuration of index %d is ahead of the applied index %d: "+
			"they were not written in one batch", a.ConfigurationIndex, a.Index)
	}
	return a, true, nil
}

// LoadPosition is LoadApplied without the configuration, for one point read.
func LoadPosition(r Reader, from shardmap.Slot) (a AppliedState, found bool, err error) {
	b, found, err := r.Get(AppliedKey(from))
	if err != nil || !found {
		return AppliedState{}, false, err
	}
	a, err = decodePosition(b)
	return a, err == nil, err
}

func (a *AppliedState) appendPosition(dst []byte) []byte {
	dst = append(dst, appliedFormat)
	for _, v := range [...]uint64{a.Index, a.Term, a.ShardTime, a.LastVersion} {
		dst = binary.AppendUvarint(dst, v)
	}
	return dst
}

func decodePosition(b []byte) (AppliedState, error) {
	c, err := open("applied position", b, appliedFormat)
	if err != nil {
		return AppliedState{}, err
	}
	a := AppliedState{
		Index:       c.uvarint(),
		Term:        c.uvarint(),
		ShardTime:   c.limited(MaxVersion),
		LastVersion: c.limited(MaxVersion),
	}
	if a.Index == 0 || a.Term == 0 {
		c.invalidate()
	}
	return a, c.finish("applied position")
}

// follows asserts, whenever a position is written, that it can come after prev.
func (a *AppliedState) follows(prev *AppliedState) error {
	if a.Index <= prev.Index || a.Term < prev.Term || a.ShardTime < prev.ShardTime || a.LastVersion < prev.LastVersion {
		return corrupt("applied position (index %d, term %d, shard time %d, version %d) does not follow (%d, %d, %d, %d)",
			a.Index, a.Term, a.ShardTime, a.LastVersion, prev.Index, prev.Term, prev.ShardTime, prev.LastVersion)
	}
	return nil
}

func appendConfiguration(dst []byte, index uint64, configuration []byte) []byte {
	dst = binary.AppendUvarint(append(dst, configurationFormat), index)
	return append(dst, configuration...)
}

// decodeConfiguration returns a copy of the configuration.
func decodeConfiguration(b []byte) (configuration []byte, index uint64, err error) {
	c, err := open("stored configuration", b, configurationFormat)
	if err != nil {
		return nil, 0, err
	}
	index = c.uvarint()
	configuration = append([]byte(nil), c.bytes(uint64(len(c.b)))...)
	if err := c.finish("stored configuration"); err != nil {
		return nil, 0, err
	}
	return configuration, index, checkConfiguration(configuration)
}

// checkConfiguration is asserted when a configuration is written and read back.
func checkConfiguration(configuration []byte) error {
	if len(configuration) == 0 || len(configuration) > maxConfigurationBytes {
		return corrupt("raft configuration of %d bytes", len(configuration))
	}
	return nil
}

// Create writes a new shard: its record, and the position and configuration it
// starts from, as if it had applied everything up to index. The caller commits
// and flushes w before the group does anything else (rule L2).
func Create(w Writer, rec shardmap.Record, index, term uint64, configuration []byte) error {
	return create(w, rec, &Lineage{}, &AppliedState{Index: index, Term: term, Configuration: configuration, ConfigurationIndex: index})
}

func create(w Setter, rec shardmap.Record, lineage *Lineage, position *AppliedState) error {
	if err := checkRecord(&rec); err != nil {
		return err
	}
	if err := checkConfiguration(position.Configuration); err != nil {
		return err
	}
	if position.Index == 0 || position.Term == 0 {
		return corrupt("shard %d created at index %d, term %d", rec.Shard, position.Index, position.Term)
	}
	from := rec.Arc.From
	if err := w.Set(RecordKey(from), appendLineage(nil, &rec, lineage)); err != nil {
		return err
	}
	if err := w.Set(AppliedKey(from), position.appendPosition(nil)); err != nil {
		return err
	}
	return w.Set(ConfigurationKey(from), appendConfiguration(nil, position.ConfigurationIndex, position.Configuration))
}
