// Package leasereport sums up cache leases for operators. [Local] describes one node, and [Merge]
// combines the reports of several. Both rank their lists and cut them to a limit, so a report stays
// small and keeps the harmful holders, however many there are.
package leasereport
