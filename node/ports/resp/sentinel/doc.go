// Package sentinel lets the nodes agree on a master for each name that Redis Sentinel clients ask for.
// docs/design/ports.md has the reasons.
//
// Names are hashed into a fixed number of groups. Each node holds a table with the master of each group,
// and merges it with those of its peers. Every node serves every key, so the table is kept in memory and
// needs no consensus. But clients close their connections when the master changes, so it must be stable.
//
// # Invariants
//
//   - SE1 Nodes that have exchanged their tables name the same masters. A node names none if it is
//     not ready, reaches no leader according to package serving, or stays in the minority of a partition.
//   - SE2 A master changes only if it fails, stops, is drained, cordoned or slow, or if an operator asks. Neither
//     one broken link nor a node that joins or returns changes it, unless the master has a loopback address
//     and that node does not.
//   - SE3 Each node announces a change for every name that was asked for, or else disconnects its
//     subscribers so that they ask again. The names that it remembers are bounded.
//   - SE4 Only the primary cluster names or announces masters. A node disconnects its clients when its
//     cluster stops being the primary, and announces all masters when its cluster becomes the primary,
//     unless that is a rehearsal.
//
// # Goroutines and locks
//
// A [Monitor] sends nothing until a Sentinel client has asked this node or one of its peers. From then
// on, it checks the topology once a second, in the goroutine that calls [Monitor.Run]. It announces
// changes under its mutex, which keeps them in order.
package sentinel
