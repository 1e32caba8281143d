// Package topology presents the cluster as Redis Cluster clients expect it: a set of primaries, each of
// which owns some slots.
//
// A node knows the leaders only of its own shards, so a [Directory] asks the other nodes which shards
// they lead. It keeps their reports, and asks again those nodes that a leader hint or a new map points
// to (docs/design/control-plane.md). It does so on demand, and an idle node sends nothing. The result only routes clients. A
// node that receives a command by mistake redirects or forwards it, so a stale result costs time but
// never correctness.
package topology
