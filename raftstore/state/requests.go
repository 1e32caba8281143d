package state

import (
	"slices"
	"sort"
)

// table is the request table: which numbered operations of which clients were
// applied, and what they were answered. It does no I/O; the machine writes the
// pages it names.
type table struct {
	limits  limits
	clients clientSet
	records int // open answers of all clients
	detail  int // bytes of their details
	pages   pageList
	used    usedKeys

	// Of the entry between begin and commit.
	rules    Rules
	bounds   limits // t.limits within the shard's room
	index    uint64
	current  *page      // what the entry adds; nil until it touches a client
	fresh    []recorded // its answers, in order
	touched  []*client  // its mentions, in order
	thinning []*page    // older pages that it may have left nearly empty
	written  []*page    // result: pages whose keys are to be written
	released []uint64   // result: pages whose keys are to be deleted
	closed   []answer   // result: answers whose stored replies are to be deleted
}

// client is one client id of one owner, with something to remember.
type client struct {
	id         ClientID
	owner      Owner
	share      *requestShare // of its owner
	next       *client       // with the same id; see clientSet
	lowestOpen uint64        // every lower number is closed; never falls
	notAfter   uint64        // the largest of all its answers, open or closed; never falls
	home       *page         // the newest page that mentions it
	answers    answers
	mention    int // scratch of whoever walks a page
}

// limits are the table's bounds, equal on all replicas; tests lower them.
type limits struct {
	records          int
	recordsPerClient int
	detail           int
	detailPerClient  int
	clients          int
	sweep            int // expired records dropped per entry, at least
	slack            int // see page.sparse
}

var defaultLimits = limits{
	records:          MaxRecordsPerShard,
	recordsPerClient: MaxRecordsPerClient,
	detail:           MaxDetailPerShard,
	detailPerClient:  MaxDetailPerClient,
	clients:          MaxClients,
	sweep:            64,
	slack:            16,
}

func newTable(l limits) *table {
	return &table{limits: l, bounds: l, clients: clientSet{first: make(map[ClientID]*client), shares: make(map[Owner]*requestShare)}}
}

// begin starts the entry at index with so many operations, and drops what has
// expired at shardTime: no more than a few times what the entry itself may add,
// so that a shard that wakes up does not pay for everything at once, and enough
// for a backlog to shrink under any load.
func (t *table) begin(index, shardTime uint64, ops int) {
	t.index, t.current, t.closed = index, nil, nil
	t.written, t.released = t.written[:0], t.released[:0]
	for budget := t.limits.sweep + 2*ops; budget > 0; {
		p := t.pages.oldest
		if p == nil || p.horizon >= shardTime {
			return
		}
		budget -= 1 + p.open
		t.expire(p)
	}
}

// admit decides about a numbered operation at shardTime, whose result may have a
// detail. It is to be performed and then recorded if and only if admitted is true;
// otherwise its answer is known.
//
// The order of the rules matters: an expired operation must not bring a client
// back, a closed number must not be looked up (its answer is gone), a repeated
// one must get its answer even from a full table, and closings must count
// even when the table is full, or it could not drain.
//
// A request closes only the numbers of its own client.
func (t *table) admit(r *RequestID, detailed bool, shardTime uint64) (known Result, admitted bool) {
	if shardTime > r.NotAfter {
		return Result{Verdict: Expired, Version: shardTime}, false
	}
	if r.NotAfter-shardTime > maxRequestAheadMicros {
		return Result{Verdict: TooFar, Version: shardTime}, false
	}
	known, own := t.lookUp(r)
	if own != nil {
		t.closeBelow(own, r.LowestOpen)
	}
	switch {
	case known.Verdict != 0:
		return known, false
	case t.full(r, own, detailed):
		return Result{Verdict: TableFull}, false
	}
	return Result{}, true
}

// lookUp returns the answer that earlier requests imply, or no verdict, and the request's own client if it is
// known. It looks in all clients that the request meets, since an earlier attempt may have been recorded with
// or without its owner.
func (t *table) lookUp(r *RequestID) (known Result, own *client) {
	var first Fingerprint
	lowestOpen := r.LowestOpen
	for c := range t.clients.withID(r.Client) {
		if !c.owner.meets(r.Owner) {
			continue
		}
		if c.owner == r.Owner {
			own = c
		}
		lowestOpen = max(lowestOpen, c.lowestOpen)
		if a, ok := c.answers.find(r.Number); ok {
			known, _ = keptAnswer(a.version, a.detail) // what was kept is sound
			known.Repeated = true
			if !r.Client.ForIdempotency() { // That number covers the whole write, and an upgrade changes the fingerprint.
				first = fingerprintIn(a.detail)
			}
		}
	}
	switch {
	case r.Number < lowestOpen:
		return Result{Verdict: StaleDuplicate}, own
	case first.conflicts(r.Fingerprint):
		return Result{Verdict: Reused}, own
	case known.Repeated:
		return known, own
	case t.used.has(r):
		return Result{Verdict: Reused}, own
	}
	return Result{}, own
}

// full reports whether there is no room for the answer to a request. Its client is
// nil if it is unknown yet.
func (t *table) full(r *RequestID, own *client, detailed bool) bool {
	var share requestShare
	var held answers
	if own != nil {
		share, held = *own.share, own.answers
	} else {
		share = t.clients.shareOf(r.Owner)
	}
	l, isFull := &t.bounds, t.rules.isFull
	switch {
	case isFull(t.records, share.records, l.records),
		detailed && isFull(t.detail, share.detail, l.detail),
		own == nil && isFull(t.clients.count, share.clients, l.clients):
		return true
	case r.Client.ForIdempotency():
		records, detail := t.heldBy(r.Client)
		return isFull(records, held.count, l.recordsPerClient) || detailed && isFull(detail, held.detail, l.detailPerClient)
	case own == nil:
		return false
	}
	return held.count >= l.recordsPerClient || detailed && held.detail >= l.detailPerClient
}

// heldBy returns the open answers of all owners of a client ID, and the bytes of their details.
func (t *table) heldBy(id ClientID) (records, detail int) {
	for c := range t.clients.withID(id) {
		records, detail = records+c.answers.count, detail+c.answers.detail
	}
	return records, detail
}

// count adds an answer to the sizes of the table and of its owner's share, or with -1 subtracts it.
func (t *table) count(c *client, detail string, delta int) {
	t.records += delta
	t.detail += delta * len(detail)
	c.share.records += delta
	c.share.detail += delta * len(detail)
	t.used.count(c, detail, delta)
}

// record remembers how an admitted operation was answered.
func (t *table) record(r *RequestID, res *Result) { t.recordAt(r, res, "") }

// recordAt is record for a result whose reply may be stored outside the table.
func (t *table) recordAt(r *RequestID, res *Result, place replyPlace) {
	c := t.clients.find(r.Client, r.Owner)
	if c == nil {
		c = t.clients.add(r.Client, r.Owner)
		c.lowestOpen = r.LowestOpen
	}
	t.touch(c)
	c.notAfter = max(c.notAfter, r.NotAfter)
	detail := string(place) + string(r.Fingerprint.appendTo(nil)) + res.keep()
	t.remember(recorded{client: c, number: r.Number, version: res.Version, detail: detail})
}

func (t *table) remember(r recorded) {
	r.client.answers.insert(answer{number: r.number, version: r.version, detail: r.detail, page: t.current})
	t.fresh = append(t.fresh, r)
	t.current.open++
	t.count(r.client, r.detail, 1)
}

// closeBelow closes a client's numbers below lowestOpen. Every record is closed
// at most once, so the work is bounded by what was recorded before.
func (t *table) closeBelow(c *client, lowestOpen uint64) {
	if lowestOpen <= c.lowestOpen {
		return
	}
	t.touch(c)
	c.lowestOpen = lowestOpen
	for a, ok := c.answers.popBelow(lowestOpen); ok; a, ok = c.answers.popBelow(lowestOpen) {
		t.count(c, a.detail, -1)
		if placeIn(a.detail) != "" {
			t.closed = append(t.closed, a)
		}
		a.page.open--
		t.shrunk(a.page)
	}
}

// RequestStats is the size of a shard's request table. Several users can reach twice the bounds, which Room scales.
type RequestStats struct {
	Clients int // at most MaxClients
	Records int // open answers, at most MaxRecordsPerShard
	Detail  int // bytes of what they hold beyond versions, about MaxDetailPerShard at most
	Bytes   int // estimate of the memory all take
}

// Estimated memory of one of each, with their part of maps and spare capacity.
const (
	clientBytes  = 232
	recordBytes  = 104
	pageBytes    = 160
	usedKeyBytes = 48
)

func (t *table) stats() RequestStats {
	return RequestStats{
		Clients: t.clients.count,
		Records: t.records,
		Detail:  t.detail,
		Bytes:   t.detail + t.clients.count*clientBytes + t.records*recordBytes + t.pages.count*pageBytes + len(t.used)*usedKeyBytes,
	}
}

// answer is what the table remembers of one applied operation.
type answer struct {
	number  uint64
	version uint64
	detail  string // see Result.keep
	page    *page  // that recorded it
}

// answers is a client's open records, sorted by number. Numbers arrive almost in
// order and close from below, so the common operations touch only the ends; but
// nothing forces a client to be orderly, and a plain sorted slice would move up
// to MaxRecordsPerClient records to insert one. Cut into runs, an insert moves
// no more than one run and the list of runs.
type answers struct {
	runs   [][]answer // none empty; sorted, also from run to run
	spare  [][]answer // only while there are no runs: the last one, with one unused answer
	grown  bool       // runs has held several answers, so its arrays may be too large to keep as the spare
	count  int
	detail int // bytes of all details
}

const maxRun = 128

// locate returns the run and the position where number is or belongs, which must
// not be above every number held.
func (s *answers) locate(number uint64) (run, at int) {
	run = sort.Search(len(s.runs), func(i int) bool {
		r := s.runs[i]
		return r[len(r)-1].number >= number
	})
	r := s.runs[run]
	return run, sort.Search(len(r), func(i int) bool { return r[i].number >= number })
}

// above reports whether number is higher than every number held.
func (s *answers) above(number uint64) bool {
	if len(s.runs) == 0 {
		return true
	}
	last := s.runs[len(s.runs)-1]
	return number > last[len(last)-1].number
}

func (s *answers) find(number uint64) (answer, bool) {
	if s.above(number) {
		return answer{}, false
	}
	run, at := s.locate(number)
	a := s.runs[run][at]
	return a, a.number == number
}

// insert adds an answer whose number is not held.
func (s *answers) insert(a answer) {
	s.count++
	s.grown = s.grown || s.count > 1
	s.detail += len(a.detail)
	if s.spare != nil {
		s.runs, s.spare = s.spare, nil
		s.runs[0][0] = a
		return
	}
	if s.above(a.number) {
		n := len(s.runs)
		if n == 0 || len(s.runs[n-1]) >= maxRun {
			s.runs = append(s.runs, []answer{a})
			return
		}
		s.runs[n-1] = append(s.runs[n-1], a)
		return
	}
	run, at := s.locate(a.number)
	r := slices.Insert(s.runs[run], at, a)
	s.runs[run] = r
	if len(r) > maxRun {
		half := len(r) / 2
		s.runs[run] = r[:half:half]
		s.runs = slices.Insert(s.runs, run+1, slices.Clone(r[half:]))
	}
}

// remove takes a number out; ok is false when it was not held.
func (s *answers) remove(number uint64) (a answer, ok bool) {
	if s.above(number) {
		return answer{}, false
	}
	run, at := s.locate(number)
	if a = s.runs[run][at]; a.number != number {
		return answer{}, false
	}
	s.count--
	s.detail -= len(a.detail)
	if len(s.runs[run]) == 1 {
		s.runs = slices.Delete(s.runs, run, run+1)
	} else {
		s.runs[run] = slices.Delete(s.runs[run], at, at+1)
	}
	return a, true
}

// popBelow takes out the lowest number if it is below limit.
func (s *answers) popBelow(limit uint64) (a answer, ok bool) {
	if len(s.runs) == 0 || s.runs[0][0].number >= limit {
		return answer{}, false
	}
	s.count--
	a = s.runs[0][0]
	s.detail -= len(a.detail)
	s.runs[0][0] = answer{} // the run may live on; page and detail should not with it
	if s.count == 0 && s.grown {
		*s = answers{}
		return a, true
	}
	if s.count == 0 {
		// A client with one request at a time closes its only answer just before it gets the next.
		s.runs, s.spare = nil, s.runs
		return a, true
	}
	if s.runs[0] = s.runs[0][1:]; len(s.runs[0]) == 0 {
		s.runs[0] = nil
		s.runs = s.runs[1:]
	}
	return a, true
}
