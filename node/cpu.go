package node

import (
	"runtime"
	"time"
)

// cpuTime returns the CPU time of the process, or 0 if it is unknown.
func (d *Deps) cpuTime() time.Duration {
	if d.Usage == nil {
		return 0
	}
	used, _ := d.Usage()
	return used
}

// cpuQuota returns the cores of the container's quota, or 0 if there is none.
func (d *Deps) cpuQuota() float64 {
	if d.CPUQuota == nil {
		return 0
	}
	return d.CPUQuota()
}

// availableCores returns how many cores the process may keep busy.
func (d *Deps) availableCores() float64 {
	cores := float64(runtime.GOMAXPROCS(0))
	if quota := d.cpuQuota(); quota > 0 {
		return min(quota, cores)
	}
	return cores
}
