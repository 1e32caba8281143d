// Package adminhttp is a node's HTTP listener for those who look after it:
// metrics, liveness and readiness, profiles. It serves no data and changes
// nothing, unless a test has it inject faults.
//
//	/metrics         Prometheus text format
//	/healthz         200 while the process answers
//	/readyz          200 while the node serves; ?verbose adds the shards
//	/primary         200 while the node serves, and its cluster is the primary
//	/shards          200 while a rolling restart may go on: every voter that belongs here
//	                 serves or has caught up with its leader, its shard has all its voters, and
//	                 the node can connect to others
//	/debug/pprof/    profiles of net/http/pprof
//	/faults          only where fault injection is on, see package internal/testing/faults
//
// It does not know what it shows: the node hands in functions. They must be
// callable from the moment Start is called until Close has returned, and must not
// wait for the disk, since a node with a hung disk is the one to be looked into.
//
// # Duties of the caller
//
// Admit decides who is let in, except that callers on loopback may read the node's readiness and
// AnonymousMetrics. Without certificates nobody can be told apart, and the listener must not be
// reachable by strangers. Package config sees to that.
//
// # Bounds
//
// At most 64 connections; more wait in the kernel's queue. A request has 5 s to
// bring its header of at most 16 KiB, an answer 30 s to be taken beside the time
// that a profile was asked to run, at most 5 minutes. Only GET and HEAD,
// but for /faults.
//
// # Goroutines
//
// Those of net/http. Close waits for all handlers; profiles in progress end early.
package adminhttp
