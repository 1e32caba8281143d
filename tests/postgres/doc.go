// Package postgres tests the read-through cache in front of a real PostgreSQL, with real nodes and real
// processes of the service in package shop. It is a module of its own, so that nobody who uses Ringfort
// inherits the driver. It needs Linux and the Git history.
//
//   - Callers hang up, and writers are killed and paused, also while their UPDATE waits for a row lock.
//     Every read is checked, and no row may stay stale. A control that invalidates after each commit
//     must leave stale rows.
//   - A service that is built from the source of the last release shares a prefix with today's.
//   - UUIDs in any spelling, malformed IDs and a caller's transaction do not harm other callers.
//
// make test-postgres installs PostgreSQL and runs these tests. make bench-postgres compares the cost of
// queries with that of misses and hits.
//
// The nodes and the database do not fail here. The simulator and kvctl torture cover faults of nodes.
package postgres
