// Package census knows the sizes of the etcd namespaces that one node leads, for its metrics and its status.
//
// A shard is searched once, when the node begins to lead it or its keys are replaced. From then on, its
// apply loop notes the slots in which a namespace has changed. A [Census] reads only those slots and the
// ones that had a namespace before, and only if the shard has applied something.
//
// [Census.Run] runs in the caller's goroutine. The lock of [Notes] is a leaf.
package census
