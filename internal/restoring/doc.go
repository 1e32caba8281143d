// Package restoring tells which slots an unfinished restore keeps closed, and which calls belong to it.
//
// The slots follow from the restore mark in the shard map. The calls have a gRPC header. Package
// node/backup/restoresteps has the protocol.
package restoring
