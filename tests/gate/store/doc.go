// Package store tests package raftstore and the services that it runs for all replicas: starts,
// snapshots, splits, merges, log retention, scans and disk space. A file that tests a subpackage
// starts with its name.
//
// The tests run clusters of stores in one process and in virtual time; see package storetest.
package store
