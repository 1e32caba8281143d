package mvcc

import "time"

// State is what a namespace knows without reading its records. The zero value stands for none.
type State struct {
	Revision int64
	// Compacted is the oldest revision that can be read. As in etcd, it is -1 before the first compaction.
	Compacted int64
	Keys      int64
	Leases    int64
	// Grants counts all leases so far.
	Grants int64
	Limits Limits
	// Bytes is the size of all revisions that have not been purged, and of the leases.
	Bytes int64

	// Importing is set from the start of an import to its end.
	Importing bool
	// Deleting is set while the next revision is a deletion that takes several steps.
	Deleting bool
	// Copied is set while the namespace may have lost writes, and has not yet raised its revision (NS4).
	Copied bool

	written    int64 // the shard time of the last change in µs, or later; see settle
	imported   int64 // the number of imported events
	checkpoint checkpoint
	purge      purgeState

	removed *State // is not stored; see Removed
}

// Limits are the settings of a namespace. Zero stands for no limit.
type Limits struct {
	// MaxBytes refuses additions while State.Bytes has reached it.
	MaxBytes int64
	// RetainRevisions and RetainFor let the namespace compact itself. If both are set, it keeps what
	// either of them asks for.
	RetainRevisions int64
	RetainFor       time.Duration
}

func (l *Limits) code(c *codec) {
	c.ints(&l.MaxBytes, &l.RetainRevisions)
	codeEnum(c, &l.RetainFor)
}

// Exists reports whether the namespace has been created.
func (s *State) Exists() bool { return s.Revision > 0 }

// Full reports whether the quota refuses additions.
func (s *State) Full() bool { return s.Limits.MaxBytes > 0 && s.Bytes >= s.Limits.MaxBytes }

// NewState returns the state of an empty namespace.
func NewState() State { return State{Revision: 1, Compacted: -1} }

func (s *State) code(c *codec) {
	c.flags(&s.Importing, &s.Deleting, &s.Copied, &s.purge.due)
	c.ints(&s.Revision, &s.Compacted, &s.Keys, &s.Leases, &s.Grants, &s.Bytes, &s.written, &s.imported)
	c.ints(&s.checkpoint.revision, &s.checkpoint.time)
	s.Limits.code(c)
	s.purge.next.code(c)
}

// Encode returns the stored form.
func (s *State) Encode() []byte { return encode(s, 64) }

// DecodeState is the inverse of Encode.
func DecodeState(b []byte) (s State, err error) {
	if !decode(b, &s) || s.Keys < 0 {
		return State{}, ErrMalformed
	}
	return s, nil
}

// Status returns the State. It is served whatever else the namespace is doing.
type Status struct{}

func (*Status) kind() kind  { return kindStatus }
func (*Status) code(*codec) {}

// Effect implements Request.
func (*Status) Effect() Effect { return Reads }

func (*Status) run(s *store) (Response, error) { return s.status(), nil }

func (s *store) status() Response { return Response{Revision: s.Revision, State: new(*s.State)} }

// Create creates the namespace, and returns its State.
type Create struct {
	Limits Limits
	// ForImport keeps clients out until FinishImport. It also accepts a namespace that was never used,
	// which keeps its limits unless the request has some.
	ForImport bool
	// AfterLoss says that clients may know revisions of a lost namespace with this name (NS4).
	AfterLoss bool
}

func (*Create) kind() kind { return kindCreate }

func (r *Create) code(c *codec) {
	r.Limits.code(c)
	c.flags(&r.ForImport, &r.AfterLoss)
}

// Effect implements Request.
func (*Create) Effect() Effect { return Adds }

func (r *Create) run(s *store) (Response, error) {
	unused := s.atFirstRevision() && s.Grants == 0 && !s.Importing && !s.Copied
	if s.Exists() && !(r.ForImport && unused) {
		return Response{}, ErrNamespaceExists
	}
	limits := r.Limits
	if limits == (Limits{}) {
		limits = s.Limits
	}
	previous := s.removed
	if s.Revision > 1 {
		previous = new(*s.State)
	}
	*s.State = NewState()
	s.Limits = limits
	s.Importing = r.ForImport
	if previous != nil {
		s.continueAfter(previous)
	}
	if r.AfterLoss {
		s.Copied = true
		s.written = firstMicros
	}
	return s.status(), nil
}

// SetLimits changes those limits that are not negative, and returns the State.
type SetLimits struct{ Limits Limits }

func (*SetLimits) kind() kind      { return kindSetLimits }
func (r *SetLimits) code(c *codec) { r.Limits.code(c) }

// Effect implements Request.
func (*SetLimits) Effect() Effect { return Removes }

func (r *SetLimits) run(s *store) (Response, error) {
	setLimit(&s.Limits.MaxBytes, r.Limits.MaxBytes)
	setLimit(&s.Limits.RetainRevisions, r.Limits.RetainRevisions)
	setLimit(&s.Limits.RetainFor, r.Limits.RetainFor)
	return s.status(), nil
}

func setLimit[T ~int64](limit *T, value T) {
	if value >= 0 {
		*limit = value
	}
}
