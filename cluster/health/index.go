package health

import (
	"fmt"
	"slices"
	"strings"
)

// Indexing says where the key index has yet to cover a replica, or is empty. That is no problem,
// because it follows every move and ends without intervention.
func (s *Report) Indexing() string {
	var all []string
	for _, n := range s.Nodes {
		ids := s.shardIDs(func(shard Shard) bool {
			return slices.ContainsFunc(shard.Replicas, func(r Replica) bool { return r.Indexing && r.NodeID == n.ID })
		})
		if len(ids) > 0 {
			all = append(all, fmt.Sprintf("on %s for %s", n.Label(), s.shardList(ids)))
		}
	}
	return strings.Join(all, "; ")
}
