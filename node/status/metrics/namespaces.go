package metrics

import "fmt"

// MaxNamespaces bounds those for which a node has series.
const MaxNamespaces = 500

// Namespace is an etcd namespace whose shard this node leads.
type Namespace struct {
	Name                                 string
	Revision, Keys, Leases, Bytes, Quota int64
}

// The label is not called namespace, because Prometheus on Kubernetes gives that one to every target.
func addNamespaces(b *catalog, from Sources) {
	s := section(b, "etcd namespaces",
		fmt.Sprintf("One series for each [namespace](../develop/etcd.md), from the leader of its shard. A node reports up to %d: "+
			"those closest to their quotas, and then the largest.", MaxNamespaces),
		rows(from.Node, func(f NodeFacts) (all []row[Namespace]) {
			for _, n := range f.Namespaces {
				all = append(all, row[Namespace]{labels: []string{n.Name}, value: n})
			}
			return all
		}), "etcd_namespace")
	s.gauge("ringfort_namespace_revision", "Current revision.", "", func(n Namespace) float64 { return float64(n.Revision) })
	s.gauge("ringfort_namespace_keys", "Keys at the current revision.", "", func(n Namespace) float64 { return float64(n.Keys) })
	s.gauge("ringfort_namespace_leases", "Leases that have not been revoked.", "", func(n Namespace) float64 { return float64(n.Leases) })
	s.gauge("ringfort_namespace_used_bytes", "Size of all revisions that have not been compacted.",
		"If it only grows, set a retention with `kvctl namespace limit`.", func(n Namespace) float64 { return float64(n.Bytes) })
	s.gauge("ringfort_namespace_quota_bytes", "Size from which additions are refused, or 0 without a quota.", "",
		func(n Namespace) float64 { return float64(n.Quota) })
}
