package command

import "github.com/ringfort/ringfort/internal/collection"

// withoutIndex handles a command that needs a rank index which is not built yet (docs/design/collections.md). The shard can
// answer a query by walking. Any other view waits for the index, and is then stale, because it has the old head.
func (v *View) withoutIndex(e *entry, cmd *collection.Command, isQuery bool) (collection.Reply, error) {
	v.torn = true
	if isQuery {
		return v.queryShard(e, cmd)
	}
	if err := e.cache.AwaitIndex(); err != nil {
		return collection.Reply{}, err
	}
	return collection.Reply{}, collection.ErrInconsistent
}
