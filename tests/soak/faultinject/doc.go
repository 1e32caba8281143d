// Package faultinject is a test: three real kvnode processes with --fault-injection,
// and every kind of fault put into one of them over HTTP. Each test wants the fault to
// strike, by the node's own count and by what the cluster does, and the cluster to be
// well after the heal. It needs no root.
//
// It does not check histories of operations: the runs that use these faults do.
package faultinject
