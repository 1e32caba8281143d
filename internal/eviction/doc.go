// Package eviction has the two rules of evicting quotas that several layers share (docs/design/users.md):
// which keys are never evicted, and how much a node may add before it measures again.
//
// Package raftstore/views/usage finds and removes the keys, and package node/limits/quotas decides when.
package eviction
