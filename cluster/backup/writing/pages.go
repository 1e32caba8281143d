package writing

import (
	"context"
	"fmt"
	"iter"
	"sync"

	adminv1 "github.com/ringfort/ringfort/api/admin/v1"
	"github.com/ringfort/ringfort/internal/clock"
)

// Pages returns the selected keys of a cut, or all if keys is nil, by slot and key. It reads one page at a
// time, and has the nodes keep the cut however long the caller takes for each. An error ends the iteration.
func (connect Remote) Pages(ctx context.Context, cut *adminv1.CreateCutResponse, keys *adminv1.CutKeys) iter.Seq2[*adminv1.ReadCutResponse, error] {
	return func(yield func(*adminv1.ReadCutResponse, error) bool) {
		ctx, cancel := context.WithCancel(ctx)
		var keeping sync.WaitGroup
		defer keeping.Wait()
		defer cancel()
		for _, node := range sourcesOf(cut) {
			keeping.Go(func() { connect.keepAlive(ctx, cut.GetCut(), node) })
		}
		for _, shard := range cut.GetShards() {
			for page := (&adminv1.ReadCutResponse{}); !page.GetDone(); {
				var err error
				page, err = connect.readKeys(ctx, cut.GetCut(), shard, keys, page.GetLast())
				if err != nil {
					yield(nil, fmt.Errorf("read shard %d from %s: %w", shard.GetShard(), shard.GetAddress(), err))
					return
				}
				if !yield(page, nil) {
					return
				}
			}
			connect.Release(ctx, cut.GetCut(), shard)
		}
	}
}

// keepAlive ignores failures. If the node has lost a shard that is still needed, reading that fails.
func (connect Remote) keepAlive(ctx context.Context, cut []byte, node *source) {
	for clock.Sleep(ctx, keepEvery) == nil {
		_, _ = connect.Read(ctx, cut, node.self, nil)
	}
}
