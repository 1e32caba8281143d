// Package transfer implements kvctl export and kvctl import. Package ndjson parses and loads the
// input of an import.
package transfer
