package watch

import (
	"bytes"
	"context"
	"errors"
	"math"
	"sort"
	"time"

	"go.etcd.io/etcd/api/v3/mvccpb"

	"github.com/ringfort/ringfort/internal/backoff"
	"github.com/ringfort/ringfort/internal/clock"
	"github.com/ringfort/ringfort/internal/kverr"
	"github.com/ringfort/ringfort/internal/mvcc"
	"github.com/ringfort/ringfort/node/data/namespaces"
	"github.com/ringfort/ringfort/node/ports/etcd/session"
)

// This file reads the log of events.

// readTimeout is how long a read may fail before the streams that need it end. It outlasts an election.
const readTimeout = 10 * time.Second

var (
	errCutOff   = errors.New("this node cannot read the namespace; use another node")
	errReplaced = errors.New("the namespace was removed, restored or replaced; read the keys again")

	readBackoff = backoff.Policy{First: 20 * time.Millisecond, Longest: time.Second}
)

// lost reports whether an error says that the history of a namespace has ended.
func lost(err error) bool {
	return errors.Is(err, errReplaced) || errors.Is(err, mvcc.ErrNoNamespace) || errors.Is(err, mvcc.ErrImporting)
}

// readPage is linearizable. The page ends inside a revision only if it has nothing else.
func readPage(life context.Context, n namespaces.Namespace, r *mvcc.Events) (mvcc.Response, error) {
	n.Serializable = false
	ctx, cancel := context.WithTimeout(life, readTimeout)
	defer cancel()
	for attempt := 1; ; attempt++ {
		page, err := n.Do(ctx, r)
		if err == nil && page.Position.Revision > r.From.Revision {
			page.Position.Index = 0
			page.Events = page.Events[:sort.Search(len(page.Events), func(i int) bool {
				return page.Events[i].KV.ModRevision >= page.Position.Revision
			})]
		}
		if err == nil || lost(err) {
			return page, err
		}
		if clock.Sleep(ctx, readBackoff.Pause(attempt)) == nil {
			continue
		}
		if life.Err() != nil {
			return page, context.Cause(life)
		}
		if kverr.KindOf(err) == kverr.Overloaded {
			return page, err
		}
		return page, kverr.New(kverr.Unavailable, "%w: %v", errCutOff, err)
	}
}

// readRevision returns the current revision. Unlike a status, it waits until a restored namespace has raised it.
func readRevision(life context.Context, n namespaces.Namespace) (int64, error) {
	page, err := readPage(life, n, &mvcc.Events{From: mvcc.Position{Revision: math.MaxInt64}})
	return page.Revision, err
}

// event is shared by all watchers that get it, and does not change.
type event struct {
	mvcc.Event
	plain, withPrev *mvccpb.Event
}

// eventOverhead is about the memory of an event and its messages, without keys and values.
const eventOverhead = 512

// newEvent makes a copy, so that a queued event does not keep a whole page in memory.
func newEvent(from *mvcc.Event) *event {
	e := &event{Event: *from}
	e.KV.Key = bytes.Clone(e.KV.Key)
	e.KV.Value = bytes.Clone(e.KV.Value)
	e.Prev.Key = e.KV.Key
	e.Prev.Value = bytes.Clone(e.Prev.Value)
	e.plain = &mvccpb.Event{Kv: session.KeyValue(&e.KV)}
	if e.Deleted() {
		e.plain.Type = mvccpb.Event_DELETE
	}
	e.withPrev = e.plain
	if e.Prev.Version != 0 {
		e.withPrev = &mvccpb.Event{Type: e.plain.Type, Kv: e.plain.Kv, PrevKv: session.KeyValue(&e.Prev)}
	}
	return e
}

func (e *event) revision() int64 { return e.KV.ModRevision }

func (e *event) memory() int { return eventOverhead + e.Size() }

// countBefore returns how many of the events are from before a revision.
func countBefore(events []*event, revision int64) int {
	return sort.Search(len(events), func(i int) bool { return events[i].revision() >= revision })
}
