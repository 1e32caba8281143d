// Package replicas decides which replicas a node holds, and which of them may serve.
//
// [Local] finds the replica of a shard and hides those that the shard map rules out. It exists before
// the store is open, because the transport and the data service are built first. [DataShards] and
// [WatchFiles] present it to the data service, which never sees the system shard (N3).
//
// [Service] creates the replicas that the map assigns to the node (N1), and retires those that their
// shard's leader no longer lists (F3). It also carries out this node's steps of a membership change,
// a split, a merge or a recovery. [Client] asks other nodes for those steps. Package controller
// decides when they happen.
package replicas
