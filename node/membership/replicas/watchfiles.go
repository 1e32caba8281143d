package replicas

import (
	"context"

	"github.com/ringfort/ringfort/node/data/watchhub"
	"github.com/ringfort/ringfort/raftstore/history"
	"github.com/ringfort/ringfort/shardmap"
)

// WatchFiles gives the watch hub the history files. The hub does not import their package, which would
// add the storage engine to the dependencies of kvtest. It calls them only for a replica, so the store
// is open by then.
type WatchFiles struct{ local *Local }

// WatchFiles returns the history files as the watch hub uses them.
func (l *Local) WatchFiles() WatchFiles { return WatchFiles{l} }

func (w WatchFiles) files() *history.Store { return w.local.store.Load().Engine().History() }

// Recording implements watchhub.History.
func (w WatchFiles) Recording() bool { return w.files().Recording() }

// Floor implements watchhub.History.
func (w WatchFiles) Floor(slots shardmap.Arc, upTo uint64) uint64 {
	return w.files().Floor(slots, upTo)
}

// Expects implements watchhub.History.
func (w WatchFiles) Expects(shard shardmap.ShardID, slots shardmap.Arc, after uint64) bool {
	return w.local.store.Load().Keeper().Backfill().Expects(shard, slots, after)
}

// Read implements watchhub.History.
func (w WatchFiles) Read(ctx context.Context, q watchhub.Query) (watchhub.Page, error) {
	ranges := make([]history.Range, len(q.Ranges))
	for i, r := range q.Ranges {
		ranges[i] = history.Range(r)
	}
	span := history.Span{Slots: q.Slots, After: q.After, UpTo: q.UpTo}
	page, err := w.files().Read(ctx, history.Query{Span: span, Ranges: ranges, Around: q.Around})
	return watchhub.Page{Changes: page.Changes, Slots: page.Slots, UpTo: page.UpTo, Held: page.Held, Read: page.Read}, err
}

// Purged implements watchhub.History.
func (w WatchFiles) Purged(slots shardmap.Arc) uint64 { return w.local.maps.Map().Purged().Of(slots) }

// Expired implements watchhub.History.
func (w WatchFiles) Expired(shard shardmap.ShardID, fromTime bool) (uint64, bool) {
	g, runs := w.local.Group(shard)
	if !runs {
		return 0, false
	}
	return w.local.store.Load().Keeper().ExpiredUpTo(g, fromTime)
}
