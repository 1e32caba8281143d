// Package etcd compares a namespace with a real etcd, and runs programs that were written for etcd on
// three nodes, each of which is killed in turn. Every test has a make target, and is skipped without it.
package etcd
