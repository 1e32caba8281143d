// Package slowlog keeps the most recent slow requests of a node in memory.
//
// A [Log] is a ring of fixed size. Requests are added from the shards' apply loops, and when a node
// is in trouble all of them are slow, so adding one only copies it into the ring. Everything else
// happens when an operator asks: [Log.Newest] describes one node, [Merge] combines the reports of
// several, and [HideKeys] removes the key names that the operator may not read. Values are never kept.
package slowlog
