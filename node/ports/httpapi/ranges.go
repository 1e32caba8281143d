package httpapi

import (
	"context"
	"maps"
	"net/http"
	"slices"

	"github.com/ringfort/ringfort/client"
	"github.com/ringfort/ringfort/internal/kverr"
	"github.com/ringfort/ringfort/node/ports/rangeread"
	"github.com/ringfort/ringfort/shardmap"
)

// This file has the routes that count or delete a selection of keys.

func (x *exchange) count() error {
	keys, err := x.query.keys()
	if err != nil {
		return err
	}
	c, err := x.query.consistency()
	if err != nil {
		return err
	}
	wanted, err := x.query.rangeConsistency(c)
	if err != nil {
		return err
	}
	var report client.ScanReport
	opts := append(wanted.Options(client.Token{}), client.WithReport(&report))
	n, err := rangeread.ReaderOf(x.executor, x.query["snapshot"]).Count(x.ctx, keys, opts...)
	rangeread.ChargeHistory(x.ctx, &report)
	if err != nil {
		return err
	}
	x.setScanSession(c, report.Token())
	x.respond(http.StatusOK, jsonType, encode(struct {
		Count uint64 `json:"count"`
	}{n}))
	return nil
}

func (x *exchange) deleteRange() error {
	keys, err := x.query.keysToDelete()
	if err != nil {
		return err
	}
	return x.deleteMany(func(ctx context.Context) (uint64, error) {
		return x.executor.DeleteRange(ctx, keys, []shardmap.Arc{{To: shardmap.Slots}})
	})
}

// deleteMany runs a delete that is not atomic, and says how far it came (H5).
func (x *exchange) deleteMany(run func(context.Context) (deleted uint64, err error)) error {
	if x.r.Header[idempotencyHeader] != nil { // H4
		return invalid.errorf("this route does not support %s: repeating the request also deletes the keys that were written since", idempotencyHeader)
	}
	// It can take longer than a stop allows, which would leave the client without the count.
	ctx, cancel := context.WithCancel(x.ctx)
	defer cancel()
	defer context.AfterFunc(x.server.stopping, cancel)()

	deleted, err := run(ctx)
	if kverr.KindOf(err) == kverr.OutcomeUnknown {
		p := outcomeUnknown.errorf("the request stopped after deleting at least %d keys; %v", deleted, err)
		p.Deleted = &deleted
		return p
	}
	if err != nil {
		return err
	}
	x.respond(http.StatusOK, jsonType, encode(struct {
		Deleted uint64 `json:"deleted"`
	}{deleted}))
	return nil
}

// keysToDelete refuses the selections that a forgotten parameter or an unset variable would widen (H7).
func (q query) keysToDelete() (client.Keys, error) {
	for _, name := range slices.Sorted(maps.Keys(q)) {
		if q[name] == "" {
			return client.Keys{}, invalid.errorf("%s is empty; a range delete needs a value for each of its parameters", name)
		}
	}
	all, err := q.flag("all")
	if err != nil {
		return client.Keys{}, err
	}
	if bounded := q.has("prefix") || q.has("from") && q.has("to"); !bounded && !all {
		return client.Keys{}, invalid.errorf("a range delete needs prefix, or both from and to; to delete all keys, or all on one side of a bound, add all=true")
	}
	return q.keys()
}
