// Package httpport tests the HTTP API, and kv.v1.Keyspace, which shares its scans and watches.
//
// The tests run real nodes in one process and in virtual time; see package nodetest.
package httpport
