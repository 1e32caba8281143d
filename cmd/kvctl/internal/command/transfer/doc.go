// Package transfer implements kvctl export and kvctl import. Package ndjson parses and loads the
// input of an import.
//
// # Invariants
//
//   - BK5: an export succeeds only with all selected keys of one moment, unless it is piecewise. Its cut, if it
//     takes one, excludes no backup, and is released when disk space is low.
package transfer
