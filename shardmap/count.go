package shardmap

// SuitsOneShard reports whether a cluster begins with one shard by default. Nearly every node of such
// a cluster holds all data in any layout.
func SuitsOneShard(nodes, replicationFactor int) bool { return nodes <= replicationFactor+1 }

// SeveralShards returns the number of shards with which any other cluster begins.
func SeveralShards(nodes int) int { return max(6, 2*nodes) }
