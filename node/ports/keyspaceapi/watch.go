package keyspaceapi

import (
	"errors"
	"fmt"
	"strings"
	"time"

	kvv1 "github.com/ringfort/ringfort/api/kv/v1"
	"github.com/ringfort/ringfort/client"
	"github.com/ringfort/ringfort/node/ports/rangeread"
)

const (
	// maxClockLead is how far in the future a watch may start. More would silently skip the replay.
	maxClockLead = time.Minute
	// minSinceMicros is in 1973. A time in seconds or milliseconds is lower.
	minSinceMicros = 1e14
)

// Watch implements kvv1.KeyspaceServer.
func (s *Server) Watch(r *kvv1.KeyspaceWatchRequest, rpc kvv1.Keyspace_WatchServer) error {
	return s.serve(rpc.Context(), r, func(c call) error {
		watch, err := parseWatch(r, s.now)
		if err != nil {
			return err
		}
		out := output{func(event *kvv1.KeyspaceEvent) error {
			return c.guard(func() error { return rpc.Send(event) })
		}}
		position, err := watch.Run(c.ctx, s.executor, out, c.memory, s.stopping.Done())
		if errors.Is(err, client.ErrBadToken) {
			return fmt.Errorf("%w; position must come from a scan or watch of the same keys in this cluster", err)
		}
		if err != nil {
			return err
		}
		return out.Progress(position, nil)
	})
}

func parseWatch(r *kvv1.KeyspaceWatchRequest, now func() time.Time) (w rangeread.Watch, err error) {
	keys := rangeread.Select(string(r.Prefix), string(r.From), string(r.To))
	if r.Key != nil {
		keys = client.Key(string(r.Key))
	}
	w = rangeread.Watch{Keys: []client.Keys{keys}, KeysOnly: r.KeysOnly, AnyType: true, Previous: r.Previous, UntilNow: r.UntilNow}
	if r.Key != nil && len(r.Key) == 0 {
		return w, invalid("key is empty; omit it to watch a prefix, a range or all keys")
	}
	if r.Key != nil && len(r.Prefix)+len(r.From)+len(r.To) > 0 {
		return w, invalid("key cannot be combined with prefix, from or to")
	}
	if r.UntilNow && r.Position == "" && r.SinceUs == 0 {
		return w, invalid("until_now needs a start in the past; set position or since_us")
	}
	for _, kind := range r.Kinds {
		eventType, known := eventTypes[kind]
		if !known {
			return w, invalid("kinds has %v, which is not a kind of change; omit kinds to receive all of them", kind)
		}
		w.Types = append(w.Types, eventType)
	}
	if w.From, err = client.ParseToken(r.Position); err != nil {
		return w, invalid("position is not that of an event or a page; pass one unchanged, or omit it to watch from now on: %v", err)
	}
	if r.SinceUs != 0 {
		w.Since, err = parseSince(r.SinceUs, now())
	}
	return w, err
}

func parseSince(sinceMicros uint64, now time.Time) (*time.Time, error) {
	if sinceMicros < minSinceMicros || sinceMicros > micros(now.Add(maxClockLead)) {
		return nil, invalid("since_us is %d, which is in the future or in another unit; the current time is %d microseconds since the Unix epoch",
			sinceMicros, micros(now))
	}
	return new(time.UnixMicro(int64(sinceMicros))), nil
}

// output implements rangeread.Output.
type output struct {
	send func(*kvv1.KeyspaceEvent) error
}

func (o output) Progress(position client.Token, stall error) error {
	event := &kvv1.KeyspaceEvent{Position: position.String()}
	if stall != nil {
		event.Stalled = strings.ToValidUTF8(stall.Error(), "?") // protobuf refuses other strings
	}
	return o.send(event)
}

func (output) Estimate(key string, value []byte) int { return itemOverhead + len(key) + len(value) }

func (o output) Encode(before client.Token, changes client.Changes) (size int, send func() error) {
	events, size := encodeChanges(before, changes)
	return size, func() error {
		for _, event := range events {
			if err := o.send(event); err != nil {
				return err
			}
		}
		return nil
	}
}
