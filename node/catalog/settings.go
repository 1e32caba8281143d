package catalog

import (
	"context"

	"github.com/ringfort/ringfort/internal/kverr"
	"github.com/ringfort/ringfort/node/registry"
	"github.com/ringfort/ringfort/raftstore/replica"
	"github.com/ringfort/ringfort/shardmap"
)

// SetSetting stores a cluster setting, or resets it if value is empty. It publishes the shard map that
// carries the setting, and returns that map and the previous value.
func (c Catalog) SetSetting(ctx context.Context, name, value string) (m *shardmap.Map, previous string, err error) {
	entry := registry.SettingEntry(name, value)
	err = c.Change(ctx, entry.Key, func(was replica.Value) ([]byte, error) {
		if previous = string(was.Data); previous == value {
			return nil, nil
		}
		return entry.Value, nil
	})
	if err != nil {
		return nil, "", err
	}
	if m, err = c.AppliedMap(); err != nil {
		return nil, "", kverr.New(kverr.OutcomeUnknown, "the setting was stored, but this node could not publish it: %w", err)
	}
	c.replica.Publish(ctx, m)
	return m, previous, nil
}
