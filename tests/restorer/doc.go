// Package restorer is a process of a shared restore in a cluster of node/nodetest. It does what
// kvctl backup restore --parts does with the keys, and lets a test pause it or limit its network.
package restorer
