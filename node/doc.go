// Package node builds, starts and stops one server.
//
//	n, err := node.New(config, deps)   // checks its arguments and opens nothing
//	err = n.Run(ctx)                   // starts, serves until ctx ends, and stops
//
// All access to the outside comes through [Deps], so a whole cluster can run in one testing/synctest
// bubble. Package nodetest sets that up, and the tests that use it are in tests/gate.
//
// # Services
//
// Packages kvserver and raftstore serve the data. The rest of a node's work belongs to services, such
// as maps, replicas, auth and membership. Each service owns its state, loops and RPC handlers, and never
// sees the Node. README.md in this folder lists all packages, and says where to begin reading.
//
// build.go constructs them, services.go joins their handlers, and loops.go lists their goroutines.
//
// # Order of starting
//
//  1. The data directory is locked and checked.
//  2. The gRPC, admin, HTTP and Redis addresses are bound, so that one in use is found before the
//     logs are replayed. The saved map is loaded, and the admin listener answers "starting".
//  3. The transport, the data service and the store open. The store starts the replicas on disk.
//  4. Gossip starts.
//  5. The services are built. They get the open store, so no handler finds a part missing.
//  6. The gRPC servers, the other ports and the loops start.
//
// # Order of stopping
//
//  1. The health service says NOT_SERVING, and new snapshots are refused. Once those in use have been
//     read, clients are told that the node is going away.
//  2. Meanwhile, leaderships are transferred. Peers are still served.
//  3. Requests in progress are answered, first on the HTTP and Redis ports.
//  4. The server for clients stops, and the loops end.
//  5. The replicas stop, the state is flushed, and the databases and the transport close.
//  6. Gossip tells the others that this node leaves.
//  7. The server for peers and all connections close. The admin listener follows, so that a stop that
//     hangs can be inspected, and then the data directory.
//
// Steps 1 to 3 share Config.StopTimeout. After it the rest happens without grace, which loses no more
// than a crash would. Steps 4 to 7 unwind a stack of closers, as a failed start does too.
//
// # Invariants
//
//   - F1 (see package formation): nothing starts before all accepted one plan.
//   - F3 (see package raftstore): a shard's absence from the map deletes nothing here.
//   - F4: after a node starts, none of its replicas stands for election until the node has compared shard
//     maps with a majority of the nodes or waited 5 seconds. Otherwise lost nodes that return could lead a
//     shard that was recovered without them.
//   - N1: a replica is created only when the map names it on this node, its record
//     is unchanged since the shard was created, and no local record covers its slots.
//   - N2: the map held here only rises in epoch, and is of this node's cluster.
//   - N3: operations of clients never reach the system shard.
//   - N4: gossip and stored copies only say whom to ask; who leads, what is
//     stored and who is a member come from the shards.
//   - N5: nothing is written, to disks or to other nodes, that a build of the cluster's
//     level does not know. The level rises when all nodes know the next one, and never
//     falls; then a node that does not know it is let in by nobody (package membership).
//     A level below shardmap.OldestLevel counts as that one (package migrate).
//   - N6: a shard that has lost its majority is recovered from one replica only, the one
//     that is written down first (package controller).
//   - HF8: a node deletes no history for its age or for history-bytes until it has a shard map and has
//     asked its peers for a newer one, unless the history is off under its stored map.
package node
