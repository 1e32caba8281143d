package catalog

import (
	"context"

	"github.com/ringfort/ringfort/internal/prefixquota"
	"github.com/ringfort/ringfort/node/control/registry"
	"github.com/ringfort/ringfort/raftstore/state/replica"
)

// ChangeQuotas replaces the table of storage quotas with the result of edit, which may be called again.
func (c Catalog) ChangeQuotas(ctx context.Context, edit func(prefixquota.Table) (prefixquota.Table, error)) (before, after prefixquota.Table, err error) {
	err = c.Change(ctx, registry.SettingEntry(prefixquota.Setting, "").Key, func(was replica.Value) (_ []byte, err error) {
		if before, err = prefixquota.Decode(string(was.Data)); err != nil {
			return nil, err
		}
		if after, err = edit(before); err != nil {
			return nil, err
		}
		value := after.Encode()
		if value == string(was.Data) {
			return nil, nil
		}
		return registry.SettingEntry(prefixquota.Setting, value).Value, nil
	})
	return before, after, err
}
