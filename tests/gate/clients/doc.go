// Package clients tests what applications see of a cluster: transactions, leases, scans, watches and
// ephemeral keys, also while shards move or are repaired.
//
// The tests run real nodes in one process and in virtual time; see package nodetest.
package clients
