package mvcc

// Event is a put, or a deletion if the Version of its KV is 0.
type Event struct {
	KV KeyValue
	// Prev has the Version 0 if it was not asked for, the event creates the key, or the revision before it
	// has been compacted.
	Prev KeyValue
}

func (e *Event) code(c *codec) {
	e.KV.code(c)
	e.Prev.code(c)
}

// Deleted reports whether the event is a deletion.
func (e *Event) Deleted() bool { return e.KV.Version == 0 }

// Size returns about the bytes that the event takes in a response.
func (e *Event) Size() int { return e.KV.Size() + e.Prev.Size() }

// Events reads one page of the log, and returns the Events of a span, Compacted, and the Position at which
// the next page begins. All revisions before that of Position are complete, so a large one may take several
// pages. More says that the page has not reached the current revision.
//
// If From is before Compacted, the response has no events and Position is From.
type Events struct {
	Span
	From   Position
	PrevKV bool
}

func (*Events) kind() kind { return kindEvents }

func (r *Events) code(c *codec) {
	r.Span.code(c)
	r.From.code(c)
	c.flags(&r.PrevKV)
}

// Effect implements Request.
func (*Events) Effect() Effect { return Reads }

// prevSteps is about the cost of looking up the previous version of an event.
const prevSteps = 20

func (r *Events) run(s *store) (Response, error) {
	res := Response{Revision: s.Revision, Compacted: s.Compacted, Position: r.From}
	if r.From.Revision < s.Compacted || r.From.Revision > s.Revision {
		return res, nil
	}
	p := s.newPage()
	var positions []Position
	var kv KeyValue
	res.Position = Position{Revision: s.Revision + 1}
	from := Position{max(r.From.Revision, 0), max(r.From.Index, 0)}
	s.records.Walk(eventKey(from), eventKey(res.Position), func(key, record []byte) bool {
		if res.Count > 0 && p.full() {
			res.More = true
			res.Position = s.positionOf(key)
			return false
		}
		res.Count++
		kv = KeyValue{}
		if s.parse(record, &kv) && r.Contains(kv.Key) {
			p.bytes += kv.Size()
			res.Events = append(res.Events, Event{KV: s.copyOf(kv)})
			if r.PrevKV {
				p.endStep -= prevSteps
				positions = append(positions, s.positionOf(key))
			}
		}
		return true
	})
	prevBytes := 0
	for i, at := range positions {
		if prevBytes >= pageBytes {
			res.Events = res.Events[:i]
			res.More = true
			res.Position = at
			break
		}
		res.Events[i].Prev = s.previous(&res.Events[i].KV)
		prevBytes += res.Events[i].Prev.Size()
	}
	return res, nil
}

// previous returns the Prev of an event.
func (s *store) previous(kv *KeyValue) KeyValue {
	var v version
	before := kv.ModRevision - 1
	if kv.CreateRevision == kv.ModRevision || before < s.Compacted || !s.replacedAfter(kv.Key, before, &v) {
		return KeyValue{}
	}
	return s.keep(kv.Key, &v, true)
}
