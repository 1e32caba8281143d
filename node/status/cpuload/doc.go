// Package cpuload measures what share of its available CPU time a node uses.
//
// The available time is that of the cores that the process may use, or the quota of its container if
// that is lower. The quota is read again regularly, because it can change while the process runs.
package cpuload
