package platform

import (
	"testing"
	"testing/fstest"
)

func TestCPUQuota(t *testing.T) {
	for name, tc := range map[string]struct {
		groups string
		files  map[string]string
		want   float64
	}{
		"no cgroups":          {"", nil, 0},
		"no quota":            {"0::/", map[string]string{"cpu.max": "max 100000"}, 0},
		"container":           {"0::/", map[string]string{"cpu.max": "50000 100000"}, 0.5},
		"stricter parent":     {"0::/a/b", map[string]string{"a/b/cpu.max": "4000 1000", "a/cpu.max": "1500 1000", "cpu.max": "8000 1000"}, 1.5},
		"version 1":           {"3:memory:/\n2:cpu,cpuacct:/docker/a", map[string]string{"cpu,cpuacct/cpu.cfs_quota_us": "3000", "cpu,cpuacct/cpu.cfs_period_us": "20000"}, 0.15},
		"version 1, no quota": {"1:cpu:/", map[string]string{"cpu/cpu.cfs_quota_us": "-1", "cpu/cpu.cfs_period_us": "100000"}, 0},
	} {
		root := fstest.MapFS{"proc/self/cgroup": {Data: []byte(tc.groups + "\n")}}
		for file, text := range tc.files {
			root["sys/fs/cgroup/"+file] = &fstest.MapFile{Data: []byte(text + "\n")}
		}
		if got := CPUQuota(root); got != tc.want {
			t.Errorf("%s: %v cores, want %v", name, got, tc.want)
		}
	}
}
