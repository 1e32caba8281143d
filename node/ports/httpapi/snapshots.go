package httpapi

import (
	"maps"
	"net/http"
	"net/url"

	kvv1 "github.com/ringfort/ringfort/api/kv/v1"
	"github.com/ringfort/ringfort/client"
	"github.com/ringfort/ringfort/node/data/executor"
	"github.com/ringfort/ringfort/node/limits/userlimit"
)

// This file opens and closes snapshots, and lets the routes that read use one.

// The token contains the selections. These limits keep it below 45 KiB even with 1,024 shards, so that it
// fits in maxHeaderBytes beside a fully escaped key and a cursor.
const (
	maxSelections     = 256
	maxSelectionBytes = 16 << 10
)

func (x *exchange) openSnapshot() error {
	if x.r.Header[idempotencyHeader] != nil { // H4
		return invalid.errorf("this route does not support %s: repeating the request opens another snapshot", idempotencyHeader)
	}
	selections, err := x.query.snapshotKeys(x.r.URL.Query())
	if err != nil {
		return err
	}
	x.usage.Charge(userlimit.Cost{Requests: len(selections) - 1}) // the first has been counted
	token, err := x.executor.OpenSnapshot(x.ctx, selections)
	if err != nil {
		return err
	}
	body := encode(struct {
		Snapshot string `json:"snapshot"`
	}{token})
	if err := x.memory.Reserve(len(body)); err != nil {
		_, _ = x.executor.CloseSnapshot(x.ctx, token) // otherwise it expires
		return err
	}
	x.respond(http.StatusOK, jsonType, body)
	return nil
}

// snapshotKeys returns a selection for each key, and those that a watch has for the other parameters.
func (q query) snapshotKeys(all url.Values) (selections []client.Keys, err error) {
	ranges := maps.Clone(q)
	delete(ranges, "key")
	count := len(all["key"])
	wantsRanges := count == 0 || q.has("prefix") || q.has("from") || q.has("to")
	if wantsRanges {
		count += max(1, len(all["prefix"]))
	}
	if count > maxSelections {
		return nil, tooLarge.errorf("a snapshot takes at most %d keys, prefixes or ranges, not %d; select a common prefix instead", maxSelections, count)
	}
	if wantsRanges {
		if selections, err = ranges.watchedKeys(all); err != nil {
			return nil, err
		}
	}
	for _, key := range all["key"] {
		selections = append(selections, client.Key(key))
	}
	size := 0
	for _, keys := range selections {
		from, to := keys.Bounds()
		size += len(from) + len(to)
	}
	if size > maxSelectionBytes {
		return nil, tooLarge.errorf("the token would be too long for a URL: the bounds of the selections have %d bytes, and the limit is %d; "+
			"a key or prefix counts twice, so select a common prefix instead", size, maxSelectionBytes)
	}
	return selections, nil
}

// closeSnapshot succeeds even if a node was not reached, because the others have dropped their parts (H5).
func (x *exchange) closeSnapshot() error {
	complete, err := x.executor.CloseSnapshot(x.ctx, string(x.key))
	if err != nil {
		return err
	}
	x.respond(http.StatusOK, jsonType, encode(struct {
		Complete bool `json:"complete"`
	}{complete}))
	return nil
}

// checkSnapshot refuses the parameters that cannot apply to a read from a snapshot.
func (q query) checkSnapshot(level kvv1.ReadLevel) error {
	switch {
	case !q.has("snapshot"):
		return nil
	case q["snapshot"] == "":
		return invalid.errorf("snapshot is empty; pass the token from POST /v1/snapshots, or omit the parameter to read the current data")
	case level != kvv1.ReadLevel_READ_LEVEL_LINEARIZABLE:
		return invalid.errorf("a snapshot has its own moment; remove consistency=%s", q["consistency"])
	}
	return nil
}

// read runs a get on the request's snapshot, or else on the current data.
func (x *exchange) read(op *kvv1.Operation) (*kvv1.Answer, error) {
	if !x.query.has("snapshot") {
		return x.do(op, executor.Mode{Spread: true})
	}
	item, err := x.executor.Snapshot(x.query["snapshot"]).Get(x.ctx, op.Key)
	if err != nil {
		return nil, err
	}
	x.setSession(item.Served.ShardVersion)
	a := &kvv1.Answer{Found: item.Version != 0, Value: item.Value, Version: item.Version, Ephemeral: item.Ephemeral}
	if !item.Expires.IsZero() {
		a.ExpiresUs = uint64(item.Expires.UnixMicro())
	}
	return a, nil
}
