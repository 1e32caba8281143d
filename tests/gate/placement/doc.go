// Package placement tests how the controller moves, splits, merges and rebalances shards.
//
// The tests run real nodes in one process and in virtual time; see package nodetest.
package placement
