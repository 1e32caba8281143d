// Package etcdimport copies a live etcd into a namespace, with its revisions, its history and its leases.
//
// It copies the oldest revision that the source can read, and replays a watch from there until the source is
// quiet. It then compares all keys at that revision, copies the leases, and opens the namespace. Until
// then the namespace serves nobody, and another import discards it.
//
// Each batch states how many changes precede it, so the namespace applies a repeated one only once.
// Every function waits for the goroutines that it starts.
package etcdimport
