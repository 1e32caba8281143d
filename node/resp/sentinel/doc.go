// Package sentinel decides which node a Redis Sentinel client should use. ADR 0068 has the reasons.
//
// Every node serves every key, so the nodes need not agree on a master. A node names itself, or another
// node while it is drained or cordoned. A node that is cut off names none, and disconnects its clients so
// that they ask again. A wrong answer costs time, but never correctness.
//
// A [Monitor] sends nothing until a Sentinel client has asked this node or one of its peers. From then
// on, it checks the topology once a second, in the goroutine that calls [Monitor.Run].
package sentinel
