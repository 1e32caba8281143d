package httpapi

import (
	"bytes"
	"fmt"
	"time"

	"github.com/ringfort/ringfort/client"
	"github.com/ringfort/ringfort/internal/text/kvjson"
	"github.com/ringfort/ringfort/node/ports/rangeread"
)

// The names of events. Each payload repeats its name, because generated clients see only the payload.
const (
	changeEvent   = "change"
	progressEvent = "progress"
	problemEvent  = "problem"
	endEvent      = "end"
)

// eventStream writes a watch as server-sent events.
type eventStream struct {
	*exchange
	request rangeread.Watch
	open    bool // the status has been sent
}

// notice is the payload of the events that have neither changes nor an error.
type notice struct {
	Event   string `json:"event"`
	Stalled string `json:"stalled,omitempty"`
}

// Progress implements rangeread.Output.
func (s *eventStream) Progress(position client.Token, stall error) error {
	if !s.open {
		s.open = true
		s.w.Header().Set("Content-Type", "text/event-stream; charset=utf-8")
		s.w.Header().Set("X-Accel-Buffering", "no") // nginx would hold events back
	}
	data := notice{Event: progressEvent}
	if stall != nil {
		data.Stalled = stall.Error()
	}
	return s.send(formatEvent(progressEvent, position, data))
}

// Estimate implements rangeread.Output.
func (*eventStream) Estimate(key string, value []byte) int { return encodedSize(key, value) }

// Encode implements rangeread.Output.
func (s *eventStream) Encode(_ client.Token, changes client.Changes) (size int, send func() error) {
	id := changes.Token
	if s.request.PeriodicPositions {
		id = client.Token{}
	}
	event := formatEvent(changeEvent, id, changeSetOf(changes, s.request.KeysOnly))
	return len(event), func() error { return s.send(event) }
}

// finish sends the last event. The client may be gone, so nothing can be done if that fails.
func (s *eventStream) finish(position client.Token, failure error) {
	if failure == nil {
		_ = s.send(formatEvent(endEvent, position, notice{Event: endEvent}))
		return
	}
	data := struct {
		Event string `json:"event"`
		*problem
	}{problemEvent, problemOf(failure)}
	_ = s.send(formatEvent(problemEvent, position, data))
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
	Event   string   `json:"event"`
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
	set := changeSet{Event: changeEvent, Version: changes.Version}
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
