package backup

import (
	"maps"

	"github.com/ringfort/ringfort/internal/prefixquota"
)

// This file finds the storage quotas of a point in time. Unlike the other settings, they must fit the data:
// those of the backup could refuse the writes of a cluster that has grown since.

// quotas returns the encoded table, which is empty if the cluster had no quotas. It returns nil if the
// segment does not tell, as one of kvctl backup follow does not.
func (s *Segment) quotas() *string {
	if s.Site == nil {
		return nil
	}
	return new(s.Site.Settings[prefixquota.Setting])
}

// SameQuotas reports whether two segments say the same about the quotas.
func SameQuotas(a, b *Segment) bool {
	x, y := a.quotas(), b.quotas()
	return x == y || x != nil && y != nil && *x == *y
}

// SettingsToRestore returns the settings of the backup, with the storage quotas that were last recorded for At.
func (p *Past) SettingsToRestore() map[string]string {
	if p.quotas == nil {
		return p.Settings
	}
	settings := map[string]string{}
	maps.Copy(settings, p.Settings)
	settings[prefixquota.Setting] = *p.quotas
	return settings
}
