package shardmap

// SiteRole is a cluster's part in disaster recovery. Only a primary serves clients.
type SiteRole string

// The roles.
const (
	Primary  SiteRole = ""
	Standby  SiteRole = "standby"  // follows the backup location of another cluster
	Demoting SiteRole = "demoting" // finishes its last writes before a planned switch
	Demoted  SiteRole = "demoted"  // has finished them
	Resuming SiteRole = "resuming" // is becoming the primary again
	Replaced SiteRole = "replaced" // has found that its standby was promoted
)

// Site describes a cluster's role. The zero value is a primary that has never had another role.
type Site struct {
	Role  SiteRole
	Epoch uint64 // the map epoch at which it last changed
	// Source is the ID of the cluster that this one follows or has followed.
	Source string
	// Successor is the ID of the cluster that has replaced this one.
	Successor string
}

// Site returns the cluster's role.
func (m *Map) Site() Site {
	if m == nil {
		return Site{}
	}
	return m.spec.Site
}
