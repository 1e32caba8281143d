// Package purge records purges of the change history, and serves admin.v1.History.
//
// A purge is the current version of every slot range. It is stored in the system shard and travels in
// the shard map. Each node hides and deletes the changes up to those versions on its own, so this
// package only records a purge and asks the nodes how far they are (rule HF10, docs/design/watches.md).
//
// The etcd namespaces are compacted first. Their versions then lie within the purge, so waiting for the nodes
// covers their old revisions too.
//
// It has no goroutines that outlast a call.
package purge
