package httpapi

import (
	"bytes"
	"context"
	"fmt"
	"sync"
	"time"

	"github.com/ringfort/ringfort/client"
	"github.com/ringfort/ringfort/internal/kvjson"
	"github.com/ringfort/ringfort/node/executor"
)

const (
	// heartbeatEvery keeps proxies from closing an idle stream. It also limits progress events, since
	// each shard reports progress every second and the id grows with the number of shards.
	heartbeatEvery = 10 * time.Second
	// recheckEvery is how often an idle watch is authorized again.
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
	keys     client.Keys
	keysOnly bool
	from     client.Token // zero starts now
}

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
	_ = s.event("problem", problemOf(err)) // the client may be gone
	return nil
}

func (x *exchange) parseWatch() (r watchRequest, err error) {
	if r.keys, err = x.query.keys(); err != nil {
		return r, err
	}
	if r.keysOnly, err = x.query.flag("keys_only"); err != nil {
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
	return r, nil
}

// eventStream writes a watch as server-sent events.
type eventStream struct {
	*exchange
	watchRequest
	open     bool         // the status has been sent
	position client.Token // the client has been sent every change up to here

	notices     <-chan notice    // nil while an event waits for memory
	unsubscribe func()           // ends the watch behind notices, and may be repeated
	retry       <-chan time.Time // when to subscribe again
	refusedAt   time.Time        // since when an event has been waiting for memory, or zero
	refusedKey  string           // a key of that event
}

// subscribe starts the executor's watch at the current position.
func (s *eventStream) subscribe() {
	opts := []client.WatchOption{client.WithProgress()}
	if s.keysOnly {
		opts = append(opts, client.KeysOnly())
	}
	if !s.position.IsZero() {
		opts = append(opts, client.From(s.position))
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
		return refusal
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
	opening, recheck, heartbeat := time.NewTimer(wait), time.NewTicker(recheckEvery), time.NewTicker(heartbeatEvery)
	defer opening.Stop()
	defer recheck.Stop()
	defer heartbeat.Stop()
	for err == nil {
		select {
		case n := <-s.notices:
			err = s.forward(n)
		case <-s.retry:
			s.subscribe()
		case <-opening.C:
			err = s.begin()
		case <-heartbeat.C:
			err = s.progress()
		case <-recheck.C:
			err = s.executor.AuthorizeWatch(s.ctx, s.keys)
		case <-s.server.stopping.Done():
			err = unavailable.errorf("this node is stopping; use another node")
		case <-s.ctx.Done():
			err = unavailable.errorf("the connection was closed")
		}
	}
	return err
}

// begin sends the status and the starting position, unless it has done so.
func (s *eventStream) begin() error {
	switch {
	case s.open:
		return nil
	case s.position.IsZero():
		return unavailable.errorf("the watch could not be established on every shard within %v; see kvctl cluster status", executor.Timeout)
	}
	s.open = true
	s.w.Header().Set("Content-Type", "text/event-stream; charset=utf-8")
	s.w.Header().Set("X-Accel-Buffering", "no") // nginx would hold events back
	return s.progress()
}

func (s *eventStream) forward(n notice) error {
	if n.err != nil {
		return n.err
	}
	if n.Kind != client.ChangeSet {
		s.position = n.Token
		return s.begin()
	}
	if err := s.begin(); err != nil {
		return err
	}
	defer s.memory.Release()
	for _, e := range n.Events {
		if err := s.memory.Reserve(encodedSize(e.Key, e.Value)); err != nil {
			return s.awaitMemory(n.Changes, err)
		}
	}
	event := formatEvent("change", n.Token, changeSetOf(n.Changes, s.keysOnly))
	if err := s.memory.Cover(len(event)); err != nil {
		return s.awaitMemory(n.Changes, err)
	}
	if n.Covers(s.refusedKey) { // other shards can deliver while that event still waits
		s.refusedAt = time.Time{}
	}
	s.position = n.Token
	return s.send(event)
}

func (s *eventStream) progress() error { return s.event("progress", struct{}{}) }

func (s *eventStream) event(name string, data any) error {
	return s.send(formatEvent(name, s.position, data))
}

// formatEvent puts the id last, so that a client which stores it at once has the whole event.
func formatEvent(name string, id client.Token, data any) []byte {
	event := fmt.Appendf(nil, "event: %s\ndata: %sid: %s\n\n", name, encode(data), id)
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
	Expires time.Time `json:"expires,omitzero"`
}

func changeSetOf(changes client.Changes, keysOnly bool) changeSet {
	set := changeSet{Version: changes.Version}
	for _, e := range changes.Events {
		c := change{Type: e.Type.String(), Key: kvjson.Text.Key(e.Key), Expires: e.Expires.UTC()}
		if e.Type == client.EventPut && !keysOnly {
			c.Value = kvjson.Text.Value(e.Value)
		}
		set.Changes = append(set.Changes, c)
	}
	return set
}
