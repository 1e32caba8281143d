package httpapi

import (
	"maps"
	"net/url"
	"time"

	"github.com/ringfort/ringfort/client"
	"github.com/ringfort/ringfort/internal/text/durations"
	"github.com/ringfort/ringfort/node/ports/rangeread"
)

func (x *exchange) watch() error {
	request, err := x.parseWatch()
	if err != nil {
		return err
	}
	s := &eventStream{exchange: x, request: request}
	position, err := request.Run(x.ctx, x.executor, s, x.memory, x.server.stopping.Done())
	if err != nil && !s.open {
		return err
	}
	s.finish(position, err)
	return nil
}

func (x *exchange) parseWatch() (r rangeread.Watch, err error) {
	if r.Keys, err = x.query.watchedKeys(x.r.URL.Query()); err != nil {
		return r, err
	}
	if x.query.has("events") {
		if r.Types, err = client.ParseEventTypes(x.query["events"]); err != nil {
			return r, invalid.errorf("events: %.64q is not a list of put, delete, expire, deadline and collection", x.query["events"])
		}
	}
	if r.PeriodicPositions = x.query["ids"] == "periodic"; x.query.has("ids") && !r.PeriodicPositions && x.query["ids"] != "all" {
		return r, invalid.errorf("ids: %.64q is neither all nor periodic", x.query["ids"])
	}
	if r.KeysOnly, err = x.query.flag("keys_only"); err != nil {
		return r, err
	}
	if r.AnyType, err = x.query.flag("any_type"); err != nil {
		return r, err
	}
	if r.Previous, err = x.query.flag("previous"); err != nil {
		return r, err
	}
	if r.Since, err = x.query.since(x.server.now); err != nil {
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
	if r.From, err = client.ParseToken(token); err != nil {
		return r, invalid.errorf("the position or Last-Event-ID is not the id of an event: %v", err)
	}
	switch r.UntilNow = x.query.has("until"); {
	case r.UntilNow && x.query["until"] != "now":
		return r, invalid.errorf("until: %.64q is not supported; the only value is now", x.query["until"])
	case r.UntilNow && r.Since == nil && r.From.IsZero():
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
