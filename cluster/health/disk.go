package health

import (
	"fmt"

	"github.com/dustin/go-humanize"

	adminv1 "github.com/ringfort/ringfort/api/admin/v1"
)

// Levels of disk space, as nodes report them.
const (
	spaceLow      = "low"
	spaceCritical = "critical"
)

// Disk is what a node says of the disk under its databases.
type Disk struct {
	Level string  `json:"space_level"` // ok, low or critical; empty when it did not say
	Free  *uint64 `json:"free_bytes"`  // null when it did not say, or its disk does not tell
	Total uint64  `json:"total_bytes"` // 0 then
	LowAt uint64  `json:"low_bytes"`   // free space below which the level is low
	Dir   string  `json:"store_dir"`
	Hangs bool    `json:"disk_hangs"`
	Sync  float64 `json:"sync_s"` // how long a sync of the log takes; 0 when it did not say

	FreeInodes  *uint64 `json:"free_inodes,omitempty"` // absent if the file system reports no limit
	LowInodes   uint64  `json:"low_inodes,omitempty"`
	LacksInodes bool    `json:"lacks_inodes,omitempty"` // they alone would make the level low or critical

	waitsOutStall, keepsServing bool
}

// DiskOf converts the disk usage that a node reports, which may be nil.
func DiskOf(d *adminv1.DiskUsage) Disk {
	if d == nil {
		return Disk{}
	}
	return Disk{
		Level: d.GetSpaceLevel(), Free: d.FreeBytes, Total: d.GetTotalBytes(), LowAt: d.GetLowBytes(),
		Dir: d.GetDir(), Hangs: d.GetHangs(), Sync: seconds(d.GetSyncUs()), waitsOutStall: d.GetWaitsOutStall(),
		keepsServing: d.GetKeepsServing(), FreeInodes: d.FreeInodes, LowInodes: d.GetLowInodes(), LacksInodes: d.GetLacksInodes(),
	}
}

// FreeNote returns the free space in parentheses for a message, or "" if it is unknown.
func (d Disk) FreeNote() string {
	if d.Free == nil {
		return ""
	}
	if d.LacksInodes && d.FreeInodes != nil {
		return fmt.Sprintf(" (%s and only %d inodes free)", humanize.IBytes(*d.Free), *d.FreeInodes)
	}
	return " (" + humanize.IBytes(*d.Free) + " free)"
}

// problems are what a node's disk is in for.
func (d Disk) problems(node string) []Problem {
	var all []Problem
	hint := "free up space on " + node
	if d.LacksInodes {
		hint = "free up inodes (see df -i) by deleting the files of other programs on " + node
	}
	if d.Dir != "" {
		hint += ", in the file system of " + d.Dir
	}
	hint += ", or enlarge the disk; the node then recovers automatically within seconds"
	switch d.Level {
	case spaceLow:
		all = append(all, Problem{Code: DiskLow, What: fmt.Sprintf("%s is low on disk space%s: the shards that it leads reject puts", node, d.FreeNote()), Hint: hint})
	case spaceCritical:
		all = append(all, Problem{Code: DiskCritical, Hint: hint, What: fmt.Sprintf(
			"%s is almost out of disk space%s: the shards that it leads reject all writes except a few deletes, and its replicas fall behind", node, d.FreeNote())})
	}
	switch {
	case d.waitsOutStall:
		all = append(all, Problem{
			Code: DiskStalled,
			What: fmt.Sprintf("the disk of %s is stalled, and no other nodes can take over", node),
			Hint: fmt.Sprintf("check the storage of %s, and whether its file system is frozen: the node keeps running and resumes when its disk does", node),
		})
	case d.keepsServing:
		all = append(all, Problem{
			Code: DiskStalled,
			What: fmt.Sprintf("the disk of %s is so slow that it counts as stalled, but its replicas keep serving", node),
			Hint: fmt.Sprintf("check the storage of %s: every write waits for several of its syncs", node),
		})
	case d.Hangs:
		all = append(all, Problem{
			Code: DiskStalled,
			What: fmt.Sprintf("the disk of %s is stalled: its replicas have stepped down", node),
			Hint: fmt.Sprintf("check the disk of %s: if one sync lasts for --disk-exit-timeout, the node exits with code 7", node),
		})
	}
	return all
}
