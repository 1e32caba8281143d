// Package growth counts what operations, moves and repairs cost in clusters of up to a hundred real
// nodes, which run in one process on the virtual clock.
//
// The nodes have the default settings of kvnode. A sync of the log takes 0.75 to 1.25 ms, and bytes
// take 0.25 ms in each direction of a connection. Computing takes no virtual time, so the results are
// counts of work and say nothing about throughput. Bytes are counted on the connections and include
// gRPC's framing, but not TLS or TCP. Gossip is the stand-in of node/nodetest and is not counted.
//
// The test of bulk operations also limits the throughput of each node's disk, and compares virtual times.
// The tests that use withMachines limit the network bandwidth of each node and each client as well.
// So do the tests of repairs, in which the default snapshot rate is scaled down with the network.
//
// BenchmarkUpdateBursts alone runs in real time.
//
// Without flags the tests use a few nodes. "make growth" runs them at full size.
package growth
