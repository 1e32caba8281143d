// Package clusterops has the administrative operations that several command groups need: waiting
// for a status or for replica moves, draining a node, verifying replicas, changing a setting and
// checking the cluster version. Unlike package admin, it reports progress and chooses exit codes.
package clusterops
