package platform

import (
	"fmt"
	"io/fs"
	"path"
	"slices"
	"strings"
)

// CPUQuota returns how many cores the cgroups of this process let it keep busy, or 0 if no quota is
// known. root is the root of the file system. GOMAXPROCS follows the quota too, but it is rounded up
// and at least 2, so a container with one core would never seem more than half busy.
func CPUQuota(root fs.FS) (cores float64) {
	read := func(elem ...string) string {
		text, _ := fs.ReadFile(root, path.Join(elem...)) // a missing file sets no quota
		return string(text)
	}
	for line := range strings.Lines(read("proc/self/cgroup")) {
		_, line, _ = strings.Cut(strings.TrimSpace(line), ":")
		controllers, group, _ := strings.Cut(line, ":")
		if controllers != "" && !slices.Contains(strings.Split(controllers, ","), "cpu") {
			continue
		}
		// The quotas of parents apply too, and a container may have its own group mounted as the root.
		for group = path.Join("/", group); ; group = path.Dir(group) {
			dir := path.Join("sys/fs/cgroup", controllers, group)
			limit := read(dir, "cpu.max")
			if controllers != "" { // cgroup version 1
				limit = read(dir, "cpu.cfs_quota_us") + " " + read(dir, "cpu.cfs_period_us")
			}
			var quota, period float64
			if _, err := fmt.Sscan(limit, &quota, &period); err == nil && quota > 0 && (cores == 0 || quota/period < cores) {
				cores = quota / period
			}
			if group == "/" {
				break
			}
		}
	}
	return cores
}
