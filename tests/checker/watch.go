package checker

import (
	"cmp"
	"maps"
	"slices"

	"github.com/ringfort/ringfort/shardmap"
	"github.com/ringfort/ringfort/tests/history"
)

// The anomalies of watches.
const (
	WatchOutOfOrder  Anomaly = "events out of order"
	RepeatedEvent    Anomaly = "repeated event"
	TornGroup        Anomaly = "torn group"
	WatchGap         Anomaly = "gap"
	FalseProgress    Anomaly = "progress that is not true"
	WatchFilter      Anomaly = "event that was not asked for"
	GhostEvent       Anomaly = "event of nothing"
	WrongEvent       Anomaly = "wrong event"
	FutureEvent      Anomaly = "event from the future"
	WrongPrevious    Anomaly = "wrong previous value"
	WrongCreated     Anomaly = "wrong create or modify"
	WrongReset       Anomaly = "wrong reset"
	ResumedElsewhere Anomaly = "resumes what is not there"
)

// Watch checks watches against the writes of the history, in the properties of etcd's
// robustness tests, which hold here of each shard by itself:
//
//   - ordered: versions only rise;
//   - unique: no event comes twice;
//   - atomic: what was written together comes in one message;
//   - reliable: between the first version told and the last nothing is left out, nor
//     anything that was called after the watch had been set up;
//   - resumable: a watch that resumes another one goes on where it stood;
//   - bookmarkable: progress up to a version is true, now and later;
//   - previous values and whether a key was created are right, if they are told;
//   - filter: only keys that were asked for;
//
// and no event tells of what nobody wrote, or will write only later. A reset stands
// for everything up to its version, and shows what there was. How far a watch has come
// is what its last message says: whether it should have come further the caller knows,
// who waits after the last write until each watch has told that version. Shards of writes and
// messages must be known. The time is n log n in the writes, for each watch.
func Watch(ops []history.Op) (v Verdict) {
	w := watches{findings: findings{&v, "watch"}, lines: timelines(ops), all: make(map[int]*watch)}
	w.collect(ops)
	for i := range ops {
		op := &ops[i]
		switch op.Kind {
		case history.Watch:
			v.Checked++
			w.begin(op)
		case history.Changes, history.Progress, history.Reset:
			v.Checked++
			if at := w.all[op.Watch]; at != nil {
				w.take(at, op)
			} else {
				w.bad(ResumedElsewhere, "", []*history.Op{op}, "no watch %d was begun", op.Watch)
			}
		}
	}
	return v
}

type watches struct {
	findings
	lines  map[string]*timeline
	writes map[shardmap.ShardID][]written // of a known version, in its order
	all    map[int]*watch
}

// written is what one write did under its version.
type written struct {
	version uint64
	op      *history.Op
	effects []effect
}

// watch is one under way.
type watch struct {
	begun  *history.Op
	shards map[shardmap.ShardID]*stream
}

// stream is what a watch has told of one shard.
type stream struct {
	last    uint64 // told, whether in changes or by progress
	message *history.Op
	changes uint64 // version of the last Changes
	next    int    // of the shard's writes: all before it were told, or need not be
}

func (w *watches) collect(ops []history.Op) {
	w.writes = make(map[shardmap.ShardID][]written)
	for i := range ops {
		op := &ops[i]
		if op.Writes() && op.Outcome == history.Done && op.Version != 0 && op.Shard != 0 {
			w.verdict.Checked++
			w.writes[op.Shard] = append(w.writes[op.Shard], written{op.Version, op, effects(op)})
		}
	}
	for _, of := range w.writes {
		slices.SortStableFunc(of, func(a, b written) int { return cmp.Compare(a.version, b.version) })
	}
}

func (w *watches) begin(op *history.Op) {
	at := &watch{begun: op, shards: make(map[shardmap.ShardID]*stream)}
	w.all[op.Watch] = at
	if op.Resumes == 0 {
		return
	}
	from := w.all[op.Resumes]
	if from == nil {
		w.bad(ResumedElsewhere, "", []*history.Op{op}, "no watch %d was begun", op.Resumes)
		return
	}
	for shard, s := range from.shards {
		copied := *s
		at.shards[shard] = &copied
	}
}

// asked reports whether a watch is for a key.
func (at *watch) asked(key string) bool {
	within := func(r [2]string) bool { return key >= r[0] && (r[1] == "" || key < r[1]) }
	return within([2]string{at.begun.From, at.begun.To}) && (at.begun.Ranges == nil || slices.ContainsFunc(at.begun.Ranges, within))
}

// wants reports whether a watch is for an event.
func (at *watch) wants(key string, t history.EventType) bool {
	return at.asked(key) && (at.begun.Only == nil || slices.Contains(at.begun.Only, t))
}

func (e *effect) eventType() history.EventType {
	switch {
	case e.gone:
		return history.EventDelete
	case e.same:
		return history.EventDeadline
	}
	return history.EventPut
}

func (w *watches) take(at *watch, op *history.Op) {
	s := at.shards[op.Shard]
	if s == nil {
		s = &stream{}
		at.shards[op.Shard] = s
		of := w.writes[op.Shard]
		from := op.Version
		if op.Kind == history.Progress {
			from++ // the first one tells where the watch begins
		}
		s.next, _ = slices.BinarySearchFunc(of, from, func(a written, v uint64) int { return cmp.Compare(a.version, v) })
		w.missedBefore(at, s, op)
	}
	switch op.Kind {
	case history.Progress:
		if op.Version < s.last {
			w.bad(WatchOutOfOrder, "", []*history.Op{s.message, op}, "progress to %d after %d", op.Version, s.last)
			return
		}
		w.upTo(at, s, op, op.Version+1)
	case history.Reset:
		if op.Version < s.last {
			w.bad(WatchOutOfOrder, "", []*history.Op{s.message, op}, "a reset to %d after %d", op.Version, s.last)
			return
		}
		for of := w.writes[op.Shard]; s.next < len(of) && of[s.next].version <= op.Version; {
			s.next++
		}
		w.reset(at, op)
	case history.Changes:
		if s.message != nil && op.Version <= s.last {
			w.again(s, op)
			return
		}
		w.upTo(at, s, op, op.Version)
		w.changes(at, s, op)
		s.changes = op.Version
	}
	s.last, s.message = op.Version, op
}

// again names what is wrong with changes that are not behind everything told.
func (w *watches) again(s *stream, op *history.Op) {
	before := []*history.Op{s.message, op}
	switch {
	case op.Version == s.changes && s.message.Kind == history.Changes && !sharesKey(s.message, op):
		w.bad(TornGroup, "", before, "version %d comes in two messages", op.Version)
	case op.Version == s.changes:
		w.bad(RepeatedEvent, "", before, "version %d comes again", op.Version)
	case s.message.Kind == history.Progress:
		w.bad(FalseProgress, "", before, "version %d comes after progress to %d", op.Version, s.last)
	default:
		w.bad(WatchOutOfOrder, "", before, "version %d comes after version %d", op.Version, s.last)
	}
}

func sharesKey(a, b *history.Op) bool {
	return slices.ContainsFunc(a.Events, func(x history.Event) bool {
		return slices.ContainsFunc(b.Events, func(y history.Event) bool { return x.Key == y.Key })
	})
}

// upTo passes over the writes below a version: none of them may have been asked for.
func (w *watches) upTo(at *watch, s *stream, op *history.Op, version uint64) {
	of := w.writes[op.Shard]
	for ; s.next < len(of) && of[s.next].version < version; s.next++ {
		for _, e := range of[s.next].effects {
			if at.wants(e.key, e.eventType()) {
				anomaly, ops := WatchGap, []*history.Op{of[s.next].op, op}
				if op.Kind == history.Progress {
					anomaly = FalseProgress
				}
				w.bad(anomaly, e.key, ops, "version %d was not told by watch %d", of[s.next].version, at.begun.Watch)
				break
			}
		}
	}
}

// missedBefore checks the beginning of a shard's stream: what was called after the
// watch had been set up cannot be before it.
func (w *watches) missedBefore(at *watch, s *stream, op *history.Op) {
	if at.begun.Resumes != 0 || op.Kind == history.Reset {
		return
	}
	of := w.writes[op.Shard]
	for i := range of[:s.next] {
		if of[i].op.Call > at.begun.Return {
			for _, e := range of[i].effects {
				if at.wants(e.key, e.eventType()) {
					w.bad(WatchGap, e.key, []*history.Op{at.begun, of[i].op, op}, "version %d was called after watch %d had been set up, and was not told", of[i].version, at.begun.Watch)
				}
			}
		}
	}
}

// changes checks the events of one version.
func (w *watches) changes(at *watch, s *stream, op *history.Op) {
	of := w.writes[op.Shard]
	var there []effect
	var writer *history.Op
	if s.next < len(of) && of[s.next].version == op.Version {
		there, writer = of[s.next].effects, of[s.next].op
		s.next++
	}
	told := make(map[string]bool)
	for i := range op.Events {
		ev := &op.Events[i]
		if told[ev.Key] {
			w.bad(RepeatedEvent, ev.Key, []*history.Op{op}, "one message has it twice")
		}
		told[ev.Key] = true
		if !at.asked(ev.Key) {
			w.bad(WatchFilter, ev.Key, []*history.Op{at.begun, op}, "it is not in [%q, %q)", at.begun.From, at.begun.To)
		} else if !at.wants(ev.Key, ev.Type) {
			w.bad(WatchFilter, ev.Key, []*history.Op{at.begun, op}, "its type %s is not among %v", ev.Type, at.begun.Only)
		}
		w.event(op, ev, there, writer)
		w.previous(op, ev)
	}
	for i := range there {
		if e := &there[i]; at.wants(e.key, e.eventType()) && !told[e.key] {
			w.bad(TornGroup, e.key, []*history.Op{writer, op}, "version %d is told without it", op.Version)
		}
	}
}

// event checks one event against what was written.
func (w *watches) event(op *history.Op, ev *history.Event, there []effect, writer *history.Op) {
	line := w.lines[ev.Key]
	if writer == nil && w.unknown(op, ev, line) {
		return
	}
	i := slices.IndexFunc(there, func(e effect) bool { return e.key == ev.Key })
	if i < 0 {
		if ev.Type == history.EventExpire && line != nil && line.mortal {
			return // for TTL to check
		}
		w.bad(GhostEvent, ev.Key, []*history.Op{op}, "nobody did that at version %d", op.Version)
		return
	}
	e := &there[i]
	want := e.eventType()
	switch {
	case ev.Type != want || want == history.EventPut && !e.vague && ev.Value != e.value:
		w.bad(WrongEvent, ev.Key, []*history.Op{writer, op}, "it is told as %s %q", ev.Type, ev.Value)
	case writer.Call > op.Return:
		w.bad(FutureEvent, ev.Key, []*history.Op{op, writer}, "it was told before it was written")
	}
}

// unknown reports whether a write of unknown outcome explains an event.
func (w *watches) unknown(op *history.Op, ev *history.Event, line *timeline) bool {
	if line == nil {
		return false
	}
	switch ev.Type {
	case history.EventDelete:
		return calledBy(line.loose.deletes, op.Return)
	case history.EventPut:
		if by := line.puts[ev.Value]; by != nil {
			return by.Outcome == history.Unknown && by.Call <= op.Return
		}
		return line.sums && calledBy(line.loose.puts, op.Return)
	case history.EventDeadline:
		return calledBy(line.loose.puts, op.Return)
	}
	return false
}

// previous checks what an event tells of the key before it, where that is known.
func (w *watches) previous(op *history.Op, ev *history.Event) {
	if ev.Previous == nil && ev.Created == nil {
		return
	}
	line := w.lines[ev.Key]
	if line == nil || line.mortal || len(line.loose.puts)+len(line.loose.deletes) > 0 {
		return
	}
	before := moment{gone: true}
	if i := line.at(op.Version - 1); i >= 0 {
		before = line.moments[i]
	}
	if ev.Previous != nil && !before.vague && (*ev.Previous != "") == before.gone || ev.Previous != nil && !before.vague && !before.gone && *ev.Previous != before.value {
		w.bad(WrongPrevious, ev.Key, []*history.Op{op}, "%q, it was %q", *ev.Previous, before.value)
	}
	if ev.Created != nil && ev.Type == history.EventPut && *ev.Created != before.gone {
		w.bad(WrongCreated, ev.Key, []*history.Op{op}, "told as created: %t", *ev.Created)
	}
}

// reset checks what there was at its version, where that is known.
func (w *watches) reset(at *watch, op *history.Op) {
	items := make(map[string]*history.Item, len(op.Items))
	for i := range op.Items {
		it := &op.Items[i]
		items[it.Key] = it
		if !at.asked(it.Key) {
			w.bad(WatchFilter, it.Key, []*history.Op{at.begun, op}, "it is not in [%q, %q)", at.begun.From, at.begun.To)
		}
		if w.lines[it.Key] == nil {
			w.bad(WrongReset, it.Key, []*history.Op{op}, "nobody wrote it")
		}
	}
	for _, name := range slices.Sorted(maps.Keys(w.lines)) {
		line := w.lines[name]
		if line.shard != op.Shard || !at.asked(name) || line.mortal || len(line.loose.puts)+len(line.loose.deletes) > 0 {
			continue
		}
		was := moment{gone: true}
		if i := line.at(op.Version); i >= 0 {
			was = line.moments[i]
		}
		it := items[name]
		switch {
		case it == nil && !was.gone:
			w.bad(WrongReset, name, []*history.Op{was.origin(), op}, "version %d is not in it", was.version)
		case it != nil && was.gone:
			w.bad(WrongReset, name, []*history.Op{op}, "it was absent at version %d", op.Version)
		case it != nil && it.Version != 0 && it.Version != was.version, it != nil && !was.vague && it.Value != was.value:
			w.bad(WrongReset, name, []*history.Op{was.origin(), op}, "it has %q at version %d instead of version %d", it.Value, it.Version, was.version)
		}
	}
}

// origin is the operation that tells of a moment.
func (m *moment) origin() *history.Op {
	if m.by != nil {
		return m.by
	}
	return m.seen
}
