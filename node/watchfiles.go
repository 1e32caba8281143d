package node

import (
	"context"

	"github.com/ringfort/ringfort/node/watchhub"
	"github.com/ringfort/ringfort/raftstore/history"
	"github.com/ringfort/ringfort/shardmap"
)

// watchFiles gives the watch hub the history files. The hub does not import their package, which would
// add the storage engine to the dependencies of kvtest. It calls them only for a replica, so the store
// is open by then.
type watchFiles struct{ n *Node }

func (w watchFiles) files() *history.Store { return w.n.store.Load().History() }

// Recording implements watchhub.History.
func (w watchFiles) Recording() bool { return w.files().Recording() }

// Written implements watchhub.History.
func (w watchFiles) Written() uint64 { return w.files().Stats().Written }

// Floor implements watchhub.History.
func (w watchFiles) Floor(slots shardmap.Arc, upTo uint64) uint64 {
	return w.files().Floor(slots, upTo)
}

// Expects implements watchhub.History.
func (w watchFiles) Expects(shard shardmap.ShardID, slots shardmap.Arc, after uint64) bool {
	return w.n.store.Load().Backfill().Expects(shard, slots, after)
}

// Read implements watchhub.History.
func (w watchFiles) Read(ctx context.Context, q watchhub.Query) (watchhub.Page, error) {
	ranges := make([]history.Range, len(q.Ranges))
	for i, r := range q.Ranges {
		ranges[i] = history.Range(r)
	}
	page, err := w.files().Read(ctx, history.Query{Span: history.Span{Slots: q.Slots, After: q.After, UpTo: q.UpTo}, Ranges: ranges})
	return watchhub.Page{Changes: page.Changes, UpTo: page.UpTo, Held: page.Held, Read: page.Read}, err
}

// Purged implements watchhub.History.
func (w watchFiles) Purged(slots shardmap.Arc) uint64 { return w.n.purged().Of(slots) }

// Expired implements watchhub.History.
func (w watchFiles) Expired(shard shardmap.ShardID, fromTime bool) (uint64, bool) {
	g, runs := w.n.group(shard)
	if !runs {
		return 0, false
	}
	return g.ExpiredUpTo(fromTime)
}
