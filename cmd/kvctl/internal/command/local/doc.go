// Package local implements kvctl local, which runs a cluster on this machine. The processes are
// managed by cluster/local.
package local
