// Package lifecycle tests how nodes start, form a cluster, join, upgrade and stop, what they report, and how
// they behave on slow and full disks.
//
// The tests run real nodes in one process and in virtual time; see package nodetest.
package lifecycle
