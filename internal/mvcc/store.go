package mvcc

import "errors"

// Records are those of one namespace. The slices that they pass on are valid until their next call.
//
// They keep their first error, such as an exhausted budget, and from then on act as if they were empty.
// Their owner then discards the outcome, so the code here need not check each step.
type Records interface {
	Get(key []byte) (value []byte, found bool)
	// Walk visits the records in [from, to) until visit returns false. Visit does not use the records.
	Walk(from, to []byte, visit func(key, value []byte) bool)
	// Set and Delete keep the slices.
	Set(key, value []byte)
	Delete(key []byte)
	// Recount notes that a live record is being added, with the delta 1, or deleted, with -1.
	Recount(key []byte, delta int64)
	// Count returns the number of live records in [from, to), without visiting them all.
	Count(from, to []byte) int64
	// Keep charges bytes of the response, and reports whether they may be held.
	Keep(bytes int) bool
	// Steps measures the work so far. Passing a small record is one step.
	Steps() int
	// Fail records an error.
	Fail(error)
}

// store is a namespace during one request.
type store struct {
	*State
	records Records
	now     int64 // shard time in µs
	// events counts those of the revision that is being written, which is the one after Revision.
	events int64

	decoder codec
	kept    []byte // has room for the keys and values of the response
}

// Run carries out a request at a shard time in µs, and returns the outcome for DecodeResponse. A write
// may change the state even if it is refused.
func Run(state *State, records Records, r Request, now int64) []byte {
	s := store{State: state, records: records, now: now}
	before := *state
	var o outcome
	err := s.admit(r)
	if err == nil {
		o.Response, err = r.run(&s)
	}
	if refusal, refused := errors.AsType[Refusal](err); refused {
		o = outcome{refusal: refusal}
	}
	if s.events > 0 && !s.Deleting {
		s.Revision++
		s.written += revisionMicros
	}
	if *state != before && !s.Copied { // settle needs the time before the loss
		s.written = max(s.written, now)
	}
	return encode(&o, o.Size())
}

// admit refuses a request that the namespace cannot serve in its present state.
func (s *store) admit(r Request) error {
	switch k := r.kind(); {
	case k == kindCreate:
		return nil
	case s.removed != nil:
		return ErrRemoved
	case !s.Exists():
		return ErrNoNamespace
	case k == kindStatus, k == kindSetLimits, k == kindStep:
		return nil
	case k >= kindDuringImport && !s.Importing:
		return ErrNotImporting
	case k < kindDuringImport && s.Importing:
		return ErrImporting
	case s.Copied, s.Deleting && (r.Effect() != Reads || k == kindGetLease || k == kindListLeases):
		return ErrUnready
	}
	if r.Effect() != Reads && !s.Importing {
		s.retain() // before the quota, so that a full namespace gets room again
	}
	if r.Effect() == Adds && s.Full() {
		return ErrNoSpace
	}
	return nil
}

// current returns the revision that the request sees, which includes its own changes.
func (s *store) current() int64 {
	if s.events > 0 {
		return s.Revision + 1
	}
	return s.Revision
}

// The bounds of a page (NS3). It ends with the item that reaches one of them. They keep a read among
// those that a replica counts as cheap.
const (
	pageSteps = 12_000
	pageBytes = 512 << 10
)

// page tells when a request has done enough.
type page struct {
	records Records
	endStep int
	bytes   int
}

func (s *store) newPage() page {
	return page{records: s.records, endStep: s.records.Steps() + pageSteps}
}

func (p *page) full() bool { return p.bytes >= pageBytes || p.records.Steps() >= p.endStep }

// ReadEmpty answers a read as a new namespace would.
func ReadEmpty(r Request) (Response, error) {
	return DecodeResponse(Run(new(NewState()), noRecords{}, r, 0))
}

type noRecords struct{ Records }

func (noRecords) Get([]byte) ([]byte, bool)                  { return nil, false }
func (noRecords) Walk(_, _ []byte, _ func(_, _ []byte) bool) {}
func (noRecords) Count(_, _ []byte) int64                    { return 0 }
func (noRecords) Steps() int                                 { return 0 }
