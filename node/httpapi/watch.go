package httpapi

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"maps"
	"net/url"
	"slices"
	"sync"
	"time"

	"github.com/ringfort/ringfort/client"
	"github.com/ringfort/ringfort/internal/database"
	"github.com/ringfort/ringfort/internal/durations"
	"github.com/ringfort/ringfort/internal/kverr"
	"github.com/ringfort/ringfort/internal/kvjson"
	"github.com/ringfort/ringfort/node/executor"
	"github.com/ringfort/ringfort/shardmap"
)

const (
	// heartbeatEvery keeps proxies from closing an idle stream.
	heartbeatEvery = 10 * time.Second
	// recheckEvery is how often an idle watch is authorized again. It also limits the progress
	// events that follow changes without an id, and those that report a stall.
	recheckEvery = time.Second
	// refusalWait is how long a resumed watch delays its status while nothing happens. The client
	// library does not confirm such a watch, and only a status stops an EventSource from reconnecting
	// forever with a position that is refused.
	refusalWait = time.Second
	// memoryWait is how long an event waits for client memory. Slow clients are evicted well before.
	memoryWait = 30 * time.Second
	// memoryRetry is how often such an event is fetched again.
	memoryRetry = time.Second
)

type watchRequest struct {
	keys        []client.Keys
	types       []client.EventType // nil selects all
	keysOnly    bool
	anyType     bool
	periodicIDs bool         // changes have no id (ADR 0030)
	from        client.Token // zero starts now, or at since
	since       *time.Time
	previous    bool
	untilNow    bool
}

// errEnded follows the last notice of a watch with until=now.
var errEnded = errors.New("the watch has reached the present")

// notice is one result of the executor's watch.
type notice struct {
	client.Changes
	err error
}

func (x *exchange) watch() error {
	request, err := x.parseWatch()
	if err != nil {
		return err
	}
	s := &eventStream{exchange: x, watchRequest: request, position: request.from}
	if err = s.run(); !s.open {
		return err
	}
	if err == errEnded {
		_ = s.event("end", struct{}{}) // the client may be gone
		return nil
	}
	_ = s.event("problem", problemOf(err)) // the client may be gone
	return nil
}

func (x *exchange) parseWatch() (r watchRequest, err error) {
	if r.keys, err = x.query.watchedKeys(x.r.URL.Query()); err != nil {
		return r, err
	}
	if x.query.has("events") {
		if r.types, err = client.ParseEventTypes(x.query["events"]); err != nil {
			return r, invalid.errorf("events: %.64q is not a list of put, delete, expire, deadline and collection", x.query["events"])
		}
	}
	if r.periodicIDs = x.query["ids"] == "periodic"; x.query.has("ids") && !r.periodicIDs && x.query["ids"] != "all" {
		return r, invalid.errorf("ids: %.64q is neither all nor periodic", x.query["ids"])
	}
	if r.keysOnly, err = x.query.flag("keys_only"); err != nil {
		return r, err
	}
	if r.anyType, err = x.query.flag("any_type"); err != nil {
		return r, err
	}
	if r.previous, err = x.query.flag("previous"); err != nil {
		return r, err
	}
	if r.since, err = x.query.since(x.server.now); err != nil {
		return r, err
	}
	token, _, err := x.header("Last-Event-ID")
	if err != nil {
		return r, err
	}
	if token == "" { // an EventSource reconnects with its first URL, so the header is newer
		if token = x.query["position"]; token == "" && x.query.has("position") {
			return r, invalid.errorf("position is empty; omit it to watch from now on")
		}
	}
	if r.from, err = client.ParseToken(token); err != nil {
		return r, invalid.errorf("the position or Last-Event-ID is not the id of an event: %v", err)
	}
	switch r.untilNow = x.query.has("until"); {
	case r.untilNow && x.query["until"] != "now":
		return r, invalid.errorf("until: %.64q is not supported; the only value is now", x.query["until"])
	case r.untilNow && r.since == nil && r.from.IsZero():
		return r, invalid.errorf("until=now needs a start in the past; add since or position")
	}
	return r, nil
}

// since returns the time at which a watch starts, or nil.
func (q query) since(now func() time.Time) (*time.Time, error) {
	if !q.has("since") {
		return nil, nil
	}
	if q.has("position") {
		return nil, invalid.errorf("since and position are mutually exclusive")
	}
	if ago, err := durations.Parse(q["since"]); err == nil {
		return new(now().Add(-ago.Abs())), nil
	}
	at, err := time.Parse(time.RFC3339, q["since"])
	if err != nil {
		return nil, invalid.errorf("since: %.64q is neither a duration such as 2h nor a time such as 2026-12-23T09:30:00Z; write + as %%2B", q["since"])
	}
	if at.After(now().Add(time.Minute)) { // a wrong time zone would silently skip the replay
		return nil, invalid.errorf("since: %s is in the future; check its time zone", at.Format(time.RFC3339))
	}
	return &at, nil
}

// watchedKeys returns one selection for each key or prefix among all values of the query.
func (q query) watchedKeys(all url.Values) ([]client.Keys, error) {
	name, one := "prefix", maps.Clone(q)
	if q.has("key") {
		name = "key"
	}
	selections := make([]client.Keys, max(1, len(all[name])))
	if len(selections) > client.MaxWatchSelections {
		return nil, invalid.errorf("a watch takes at most %d keys or prefixes", client.MaxWatchSelections)
	}
	for i := range selections {
		if q.has(name) {
			one[name] = all[name][i]
		}
		var err error
		if selections[i], err = one.keys(); err != nil {
			return nil, err
		}
	}
	return selections, nil
}

// eventStream writes a watch as server-sent events.
type eventStream struct {
	*exchange
	watchRequest
	open     bool         // the status has been sent
	position client.Token // the client has been sent every change up to here
	behind   bool         // a change was sent after the last id
	stall    error        // the cause of a stall that the client has not been told of

	notices     <-chan notice    // nil while an event waits for memory
	unsubscribe func()           // ends the watch behind notices, and may be repeated
	retry       <-chan time.Time // when to subscribe again
	refusedAt   time.Time        // since when an event has been waiting for memory, or zero
	refusedKey  string           // a key of that event
}

// subscribe starts the executor's watch at the current position.
func (s *eventStream) subscribe() {
	opts := []client.WatchOption{client.ProgressEvery(heartbeatEvery), client.WithStalls()}
	if s.types != nil {
		opts = append(opts, client.OnlyEvents(s.types...))
	}
	if s.anyType {
		opts = append(opts, client.AnyType())
	}
	if s.keysOnly {
		opts = append(opts, client.KeysOnly())
	}
	if !s.position.IsZero() {
		opts = append(opts, client.From(s.position))
	} else if s.since != nil {
		opts = append(opts, client.Since(*s.since))
	}
	if s.previous {
		opts = append(opts, client.WithPreviousValues())
	}
	if s.untilNow {
		opts = append(opts, client.UntilNow())
	}
	ctx, cancel := context.WithCancel(s.ctx)
	notices := make(chan notice) // unbuffered: a slow client delays the watch itself
	var receiver sync.WaitGroup
	receiver.Go(func() {
		for changes, err := range s.executor.Watch(ctx, s.keys, opts...) {
			select {
			case notices <- notice{changes, err}:
			case <-ctx.Done():
				return
			}
		}
		select { // after an error, nobody receives this
		case notices <- notice{err: errEnded}:
		case <-ctx.Done():
		}
	})
	s.notices, s.unsubscribe = notices, func() { cancel(); receiver.Wait() }
}

// awaitMemory handles an event that was refused memory, which other clients may be holding. The
// stream frees what it has fetched, so that it is not evicted with them, and fetches it again later.
func (s *eventStream) awaitMemory(changes client.Changes, refusal error) error {
	if s.refusedAt.IsZero() {
		s.refusedAt, s.refusedKey = time.Now(), changes.Events[0].Key
	}
	if time.Since(s.refusedAt) >= memoryWait {
		return s.executor.NoteRefusedWatch(refusal)
	}
	s.unsubscribe()
	s.notices, s.retry = nil, time.After(memoryRetry)
	return nil
}

// run forwards notices until the watch fails, the client leaves or the server stops.
func (s *eventStream) run() (err error) {
	s.subscribe()
	defer func() { s.unsubscribe() }()
	wait := refusalWait
	if s.from.IsZero() {
		wait = executor.Timeout
	}
	opening, recheck := time.NewTimer(wait), time.NewTicker(recheckEvery)
	defer opening.Stop()
	defer recheck.Stop()
	for err == nil {
		select {
		case n := <-s.notices:
			err = s.forward(n)
		case <-s.retry:
			s.subscribe()
		case <-opening.C:
			err = s.begin()
		case <-recheck.C:
			err = s.recheck()
		case <-s.server.stopping.Done():
			err = unavailable.errorf("this node is stopping; use another node")
		case <-s.ctx.Done():
			err = unavailable.errorf("the connection was closed")
		}
	}
	return err
}

func (s *eventStream) recheck() error {
	if err := s.executor.AuthorizeWatch(s.ctx, s.keys); err != nil || !s.open || !s.behind && s.stall == nil {
		return err
	}
	return s.progress()
}

// begin sends the status and the starting position, unless it has done so.
func (s *eventStream) begin() error {
	switch {
	case s.open:
		return nil
	case s.stall != nil && kverr.KindOf(s.stall) == kverr.Overloaded:
		return s.stall
	case s.position.IsZero() && s.stall != nil:
		return unavailable.errorf("the watch could not be established on every shard within %v: %v", executor.Timeout, s.stall)
	case s.position.IsZero():
		return unavailable.errorf("the watch could not be established on every shard within %v; see kvctl cluster status", executor.Timeout)
	}
	s.open = true
	s.w.Header().Set("Content-Type", "text/event-stream; charset=utf-8")
	s.w.Header().Set("X-Accel-Buffering", "no") // nginx would hold events back
	return s.progress()
}

func (s *eventStream) forward(n notice) error {
	switch {
	case kverr.KindOf(n.err) == kverr.WrongType:
		// As an event's id, the position would make an EventSource skip the collection by itself.
		p := problemOf(n.err)
		p.ResumeAfter = n.Token.String()
		return p
	case kverr.KindOf(n.err) == kverr.Compacted:
		p := problemOf(n.err)
		if e, ok := errors.AsType[*client.Error](n.err); ok {
			p.RetainedSince = e.RetainedSince.UTC()
		}
		return p
	case n.err != nil:
		return n.err
	case n.Kind == client.Stalled:
		s.stall = n.Err
		return nil
	case n.Kind == client.Resumed:
		return nil
	case n.Kind == client.Progress:
		if s.position = n.Token; s.open {
			return s.progress()
		}
		s.stall = nil // the watch is established
		return s.begin()
	}
	if err := s.begin(); err != nil {
		return err
	}
	defer s.memory.Release()
	for _, e := range n.Events {
		size := encodedSize(e.Key, e.Value)
		if e.Previous != nil {
			size += encodedSize("", e.Previous.Value)
		}
		if err := s.memory.Reserve(size); err != nil {
			return s.awaitMemory(n.Changes, err)
		}
	}
	id := n.Token
	if s.periodicIDs {
		id = client.Token{}
	}
	event := formatEvent("change", id, changeSetOf(n.Changes, s.keysOnly))
	if err := s.memory.Cover(len(event)); err != nil {
		return s.awaitMemory(n.Changes, err)
	}
	if err := s.usage.Pace(s.ctx, len(event)); err != nil {
		return err
	}
	if s.purged(n.Changes) {
		return kverr.New(kverr.Compacted, "changes that were waiting for this client have been purged; read the keys again")
	}
	if n.Covers(s.refusedKey) { // other shards can deliver while that event still waits
		s.refusedAt = time.Time{}
	}
	s.position, s.behind = n.Token, s.periodicIDs
	return s.send(event)
}

// purged reports whether a purge has overtaken changes in the queue of the executor's watch (HF10).
func (s *eventStream) purged(changes client.Changes) bool {
	floors := s.executor.Map().Purged()
	return len(floors) > 0 && slices.ContainsFunc(changes.Events, func(e client.Event) bool {
		slot := shardmap.SlotOf(database.From(s.ctx).Store([]byte(e.Key)))
		return changes.Version <= floors.Of(shardmap.Arc{From: slot, To: slot + 1})
	})
}

func (s *eventStream) progress() error {
	var data struct {
		Stalled string `json:"stalled,omitempty"`
	}
	if s.stall != nil {
		data.Stalled = s.stall.Error()
	}
	s.behind, s.stall = false, nil
	return s.event("progress", data)
}

func (s *eventStream) event(name string, data any) error {
	return s.send(formatEvent(name, s.position, data))
}

// formatEvent puts the id last, so that a client which stores it at once has the whole event. It
// omits a zero id, because an empty one would make an EventSource forget its position.
func formatEvent(name string, id client.Token, data any) []byte {
	event := fmt.Appendf(nil, "event: %s\ndata: %s", name, encode(data))
	if !id.IsZero() {
		event = fmt.Appendf(event, "id: %s\n", id)
	}
	event = append(event, '\n')
	// Some clients split lines at U+0085, the only Unicode line boundary that encode does not escape.
	if nextLine := []byte("\u0085"); bytes.Contains(event, nextLine) {
		event = bytes.ReplaceAll(event, nextLine, []byte(`\u0085`))
	}
	return event
}

// changeSet holds all changes of one version, so a transaction is one event.
type changeSet struct {
	Version uint64   `json:"version"`
	Changes []change `json:"changes"`
}

type change struct {
	Type string `json:"type"`
	kvjson.Key
	kvjson.Value
	Expires    time.Time `json:"expires,omitzero"`
	Ephemeral  bool      `json:"ephemeral,omitempty"`
	Collection string    `json:"collection,omitempty"` // its type
	Previous   *previous `json:"previous,omitempty"`
}

// previous is what a key held before a change.
type previous struct {
	Found bool `json:"found"`
	kvjson.Value
	Version uint64    `json:"version,omitempty"`
	Expires time.Time `json:"expires,omitzero"`
}

func changeSetOf(changes client.Changes, keysOnly bool) changeSet {
	set := changeSet{Version: changes.Version}
	for _, e := range changes.Events {
		c := change{Type: e.Type.String(), Key: kvjson.Text.Key(e.Key), Expires: e.Expires.UTC(), Ephemeral: e.Ephemeral, Collection: e.CollectionType}
		if e.Type == client.EventPut && !keysOnly {
			c.Value = kvjson.Text.Value(e.Value)
		}
		if p := e.Previous; p != nil {
			c.Previous = &previous{Found: true, Value: kvjson.Text.Value(p.Value), Version: p.Version, Expires: p.Expires.UTC()}
		} else if e.PreviousKnown {
			c.Previous = &previous{}
		}
		set.Changes = append(set.Changes, c)
	}
	return set
}
