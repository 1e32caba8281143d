// Package latency measures how long a large command delays the other writes of its shard, on three real nodes.
package latency
