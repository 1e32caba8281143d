// Package expiring remembers things for a while, such as the nodes or shards that have just failed.
package expiring
