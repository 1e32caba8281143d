package catalog

import (
	"context"

	"github.com/ringfort/ringfort/node/control/registry"
	"github.com/ringfort/ringfort/raftstore/state/replica"
)

// SetSetting stores a cluster setting, or resets it if value is empty. It returns the previous value.
func (c Catalog) SetSetting(ctx context.Context, name, value string) (previous string, err error) {
	entry := registry.SettingEntry(name, value)
	err = c.Change(ctx, entry.Key, func(was replica.Value) ([]byte, error) {
		if previous = string(was.Data); previous == value {
			return nil, nil
		}
		return entry.Value, nil
	})
	return previous, err
}
