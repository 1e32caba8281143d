package standby

import (
	"context"

	"github.com/ringfort/ringfort/internal/prefixquota"
)

// addQuotas takes each storage quota of the primary for whose prefix this cluster has none.
func (t *task) addQuotas(ctx context.Context, setting string) error {
	theirs, err := prefixquota.Decode(setting)
	if err != nil {
		t.o.Logger.Warn("the storage quotas of the old primary cannot be used", "error", err)
		return nil
	}
	_, _, err = t.system.ChangeQuotas(ctx, func(table prefixquota.Table) (prefixquota.Table, error) {
		for _, q := range theirs.Quotas() {
			if table.Limit(q.Scope) != 0 {
				continue
			}
			refusal := q.CheckStorable(t.o.Map().Level())
			if refusal == nil {
				table, refusal = table.With(q)
			}
			if refusal != nil {
				t.o.Logger.Warn("a storage quota of the old primary cannot be added", "database", q.Database, "prefix", q.Prefix, "error", refusal)
			}
		}
		return table, nil
	})
	return err
}
