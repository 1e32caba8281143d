package storage

import "github.com/ringfort/ringfort/internal/feature"

// ClusterVersion returns the cluster version on disk. Releases that do not know it refuse to open
// the databases.
func (e *Engine) ClusterVersion() int { return e.log.Level() }

// RaiseClusterVersion durably stores a new cluster version.
func (e *Engine) RaiseClusterVersion(version int) error {
	defer e.enableIndex()
	return e.log.RaiseLevel(version)
}

// enableIndex starts indexing once the stored cluster version keeps earlier releases out.
func (e *Engine) enableIndex() {
	if feature.KeyIndex.EnabledAt(e.ClusterVersion()) {
		e.index.Enable()
	}
}
