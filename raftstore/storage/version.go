package storage

// ClusterVersion returns the cluster version on disk. Releases that do not know it refuse to open
// the databases.
func (e *Engine) ClusterVersion() int { return e.log.Level() }

// RaiseClusterVersion durably stores a new cluster version.
func (e *Engine) RaiseClusterVersion(version int) error {
	return e.log.RaiseLevel(version)
}
