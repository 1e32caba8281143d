package identity

import (
	"time"

	"github.com/ringfort/ringfort/internal/kverr"
)

// SaveRetry is how soon a local copy is saved again after a failure, such as a full disk.
const SaveRetry = 5 * time.Second

// ClusterID returns the cluster in which this node has started, or "" if there is none.
func (d *Dir) ClusterID() string { return d.Identity().Cluster }

// WireClusterID is the cluster whose messages between replicas are let through:
// from the moment a plan is accepted, since the members start one after another.
func (d *Dir) WireClusterID() string {
	if id := d.ClusterID(); id != "" {
		return id
	}
	return d.Plan().GetClusterId()
}

// CheckCluster refuses what is meant for another cluster.
func (d *Dir) CheckCluster(id string) error {
	switch own := d.ClusterID(); {
	case own == "":
		return kverr.New(kverr.NotInitialized, "node %s has not joined a cluster yet", d.Identity().Node.Short())
	case id != own:
		return kverr.New(kverr.WrongCluster, "node %s belongs to cluster %s, not to %q", d.Identity().Node.Short(), own, id)
	}
	return nil
}
