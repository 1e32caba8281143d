// Package status reports on a node and on its cluster. It changes neither.
//
//   - [Reporter] describes this node from memory: its status, counters, readiness and metrics.
//   - [Probes] gives the admin listener the last two, and answers while the node is still starting.
//   - [Collector] asks all nodes for their status and combines the answers. It also checks the premise
//     of a destructive call against what the peers see.
//   - [Activity] reports what clients do: traffic, slow requests, shard loads, leases and users.
package status
