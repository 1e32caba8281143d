// Package seeding simulates clusters that are formed from a backup, on the virtual clock, through
// power cuts, partitions, damaged files, full disks and interruptions of the sender. One test runs
// kvctl cluster init --from with real processes.
package seeding
