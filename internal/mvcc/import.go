package mvcc

// This file fills a namespace that Create has made ForImport.

// DuringImport runs a request that an importing namespace would refuse, such as a Scan or a Grant.
type DuringImport struct{ Request Request }

func (*DuringImport) kind() kind      { return kindDuringImport }
func (r *DuringImport) code(c *codec) { codeRequest(&r.Request, c, kindListLeases) }

// Effect implements Request.
func (r *DuringImport) Effect() Effect { return r.Request.Effect() }

func (r *DuringImport) run(s *store) (Response, error) { return r.Request.run(s) }

// Import stores puts and deletions with the numbers that they have in another store. Those of one key
// must arrive in order. Their leases need not exist yet.
type Import struct {
	// Offset counts the changes of all earlier batches, so that a repeated batch has no effect.
	Offset  int64
	Changes []KeyValue
}

func (*Import) kind() kind { return kindImport }

func (r *Import) code(c *codec) {
	c.int(&r.Offset)
	codeList(c, &r.Changes, (*KeyValue).code)
}

// Effect implements Request.
func (*Import) Effect() Effect { return Adds }

func (r *Import) run(s *store) (Response, error) {
	if r.Offset+int64(len(r.Changes)) == s.imported {
		return Response{Revision: s.Revision}, nil
	}
	if r.Offset != s.imported {
		return Response{}, ErrOtherImport
	}
	for i := range r.Changes {
		if len(r.Changes[i].Key) > MaxKeyBytes {
			return Response{}, ErrKeyTooLarge
		}
	}
	for i := range r.Changes {
		kv := &r.Changes[i]
		s.record(kv, s.imported, s.live(kv.Key))
		s.imported++
		s.Revision = max(s.Revision, kv.ModRevision)
	}
	return Response{Revision: s.Revision}, nil
}

// FinishImport opens the namespace to clients, with at least the given revisions, and returns its State.
type FinishImport struct {
	Revision, Compacted int64
	// Changes counts those of all batches, so that an import cannot open what another has begun since.
	Changes int64
}

func (*FinishImport) kind() kind      { return kindFinishImport }
func (r *FinishImport) code(c *codec) { c.ints(&r.Revision, &r.Compacted, &r.Changes) }

// Effect implements Request.
func (*FinishImport) Effect() Effect { return Removes }

func (r *FinishImport) run(s *store) (Response, error) {
	if r.Changes != s.imported {
		return Response{}, ErrOtherImport
	}
	s.Revision = max(s.Revision, r.Revision)
	s.compact(min(r.Compacted, s.Revision))
	if s.checkpoint.revision > 0 { // see continueAfter
		s.compact(s.checkpoint.revision)
	}
	s.Importing = false
	return s.status(), nil
}
