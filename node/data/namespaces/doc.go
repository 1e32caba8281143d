// Package namespaces sends requests to etcd namespaces, wherever their shards are. It turns the bounded
// requests of package mvcc into whole ones: it adds up the pages of a range, and takes the steps of a
// large deletion. docs/design/namespaces.md has the design.
//
// It checks no permissions, so its callers must. The user in the context still owns the request IDs, and
// is charged for the work. Errors are an mvcc.Refusal or of package kverr.
//
// The package starts no goroutines.
package namespaces
