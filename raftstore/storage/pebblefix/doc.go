// Package pebblefix works around traps of Pebble that both databases of a node meet: the
// one of the logs (package logstore) and the one of all data (package statedb). Look at
// it with each upgrade of Pebble; what is here was found in version 2.1.7.
//
// How a database goes on after a fatal error is not here. One with a write-ahead log must
// pretend success there, one without must fail slowly: each has a file system of its own.
package pebblefix
