package mvcc

import "bytes"

// Delete is etcd's DeleteRangeRequest. It returns the number of keys as Count, and with PrevKV their last
// versions in KVs.
//
// Outside a transaction, a deletion of many keys only begins, and returns More and its future revision.
// [Step] writes the rest. Until the last step, reads see the revision before it and other writes wait
// (NS2), so the caller can read there what is being deleted.
type Delete struct {
	Span
	PrevKV bool
}

func (*Delete) kind() kind { return kindDelete }

func (r *Delete) code(c *codec) {
	r.Span.code(c)
	c.flags(&r.PrevKV)
}

// Effect implements Request.
func (*Delete) Effect() Effect { return Removes }

func (r *Delete) run(s *store) (Response, error) {
	res, next := r.apply(s, s.newDeletionStep())
	if next != nil {
		return s.suspend(&deletion{rest: Span{next, r.End}}), nil
	}
	return res, nil
}

// apply deletes keys while more allows it, and returns the first that remains.
func (r *Delete) apply(s *store, more func(bytes int) bool) (res Response, next []byte) {
	// The revision is beyond all records, so that the walk does not see the keys that it has deleted.
	s.each(r.Span, s.Revision+1, chunkRecords, func(key []byte, v *version) bool {
		if v == nil {
			return true
		}
		if !more(len(key)) {
			next = bytes.Clone(key)
			return false
		}
		if r.PrevKV {
			kv := s.keep(key, v, true)
			more(len(kv.Value))
			res.KVs = append(res.KVs, kv)
		}
		s.write(&KeyValue{Key: key, ModRevision: s.Revision + 1}, v)
		res.Count++
		return true
	})
	res.Revision = s.current()
	return res, next
}

// One step of a deletion ends with the key that reaches one of these sizes.
const (
	stepKeys  = 512
	stepBytes = 512 << 10
)

// newDeletionStep returns a function that reports whether the step has room, and then counts more bytes.
func (s *store) newDeletionStep() func(bytes int) bool {
	end := s.events + stepKeys
	used := 0
	return func(bytes int) bool {
		room := s.events < end && used < stepBytes
		used += bytes
		return room
	}
}

// deletion is what remains to be deleted: the keys of a span, or those of a lease from rest.Key on.
type deletion struct {
	rest   Span
	lease  int64
	events int64
}

func (d *deletion) code(c *codec) {
	d.rest.code(c)
	c.ints(&d.lease, &d.events)
}

// suspend leaves the rest of the new revision to Step.
func (s *store) suspend(d *deletion) Response {
	d.events = s.events
	s.Deleting = true
	s.records.Set([]byte{spaceDeletion}, encode(d, 64))
	return Response{Revision: s.Revision + 1, More: true}
}

// resume takes one more step of a deletion.
func (s *store) resume() Response {
	var d deletion
	record, _ := s.records.Get([]byte{spaceDeletion})
	if !s.parse(bytes.Clone(record), &d) {
		return Response{}
	}
	s.events = d.events
	if d.lease != 0 {
		d.rest.Key = s.deleteAttached(d.lease, d.rest.Key)
	} else {
		_, d.rest.Key = (&Delete{Span: d.rest}).apply(s, s.newDeletionStep())
	}
	if d.rest.Key != nil {
		return s.suspend(&d)
	}
	s.records.Delete([]byte{spaceDeletion})
	s.Deleting = false
	return Response{Revision: s.current(), More: s.Copied}
}

// Step does a part of the work for which a namespace returns ErrUnready, and returns More until all is
// done. Anybody may send it at any time.
type Step struct{}

func (*Step) kind() kind  { return kindStep }
func (*Step) code(*codec) {}

// Effect implements Request.
func (*Step) Effect() Effect { return Removes }

func (*Step) run(s *store) (Response, error) {
	if s.Deleting {
		return s.resume(), nil
	}
	if s.Copied {
		s.settle()
	}
	return Response{Revision: s.Revision}, nil
}
