// Package shardload measures the size, request rate and busiest slot of shards on demand.
//
// It reads the counters and samples that replicas already keep for load-based splits, so it adds
// no work to requests. Each node calls [Measure] for its replicas, and [Merge] combines the results.
package shardload
