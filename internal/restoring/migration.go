package restoring

import (
	"github.com/ringfort/ringfort/internal/kverr"
	"github.com/ringfort/ringfort/shardmap"
)

// RequireMigrated refuses to begin or continue a restore while the cluster is being migrated. The migration
// waits for the end of any restore, and no key can be written until then.
func RequireMigrated(m *shardmap.Map) error {
	if m.Level() >= shardmap.OldestLevel {
		return nil
	}
	return kverr.New(kverr.Conflict, "a restore can change no keys until the cluster has been migrated to cluster version %d; "+
		"if an unfinished one holds that up, run kvctl backup abandon-restore --keep-keys", shardmap.OldestLevel)
}
