package metrics

import "strconv"

// Quota is a storage quota with its usage in the whole cluster.
type Quota struct {
	Database, Prefix     string
	Limit, Used          uint64
	Incomplete, Exceeded bool
	Evicts               bool   // it is set to evict, and has keys that may go
	Evicted              uint64 // keys, by this node
}

func addQuotas(b *catalog, from Sources) {
	s := section(b, "Storage quotas",
		"One series for each [quota](../operate/quotas.md). Every node reports the usage of the whole cluster, so take the maximum and not the sum. "+
			"In the prefix, quotation marks, backslashes and unprintable bytes are escaped as in Go.",
		rows(from.Node, func(f NodeFacts) (all []row[Quota]) {
			for _, q := range f.Quotas {
				quoted := strconv.Quote(q.Prefix) // a label must be valid UTF-8, and differ for different prefixes
				all = append(all, row[Quota]{labels: []string{q.Database, quoted[1 : len(quoted)-1]}, value: q})
			}
			return all
		}), "database", "prefix")
	s.gauge("ringfort_quota_limit_bytes", "Size of the quota.", "", func(q Quota) float64 { return float64(q.Limit) })
	s.gauge("ringfort_quota_used_bytes", "Estimated size of the keys, values and elements under the prefix.", "",
		func(q Quota) float64 { return float64(q.Used) })
	s.gauge("ringfort_quota_exceeded", "1 if writes that add data under the prefix are refused.", "Delete keys, or raise the quota.",
		func(q Quota) float64 { return truth(q.Exceeded) })
	s.gauge("ringfort_quota_incomplete", "1 if some slots are not measured, so that the usage may be too low.",
		"It is normal while the nodes count the keys of a new quota.", func(q Quota) float64 { return truth(q.Incomplete) })
	s.gauge("ringfort_quota_evicting", "1 if the quota makes room by evicting keys. It is 0 while the quota has nothing to evict.", "",
		func(q Quota) float64 { return truth(q.Evicts) })
	s.counter("ringfort_quota_evicted_keys_total", "Keys that this node has evicted. Unlike the other series, add these up.",
		"Raise the quota if the cache misses too often.", func(q Quota) float64 { return float64(q.Evicted) })
}
