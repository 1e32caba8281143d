// Package txnsize defines the size limit of a transaction, which clients and nodes share.
//
// A part is a comparison, or an operation of either branch. The size of a transaction is the sum of its
// keys and values plus PartBytes for each part, so one limit bounds both its memory and the time for
// which it occupies a shard.
package txnsize
