package proc

import (
	"fmt"
	"os"
	"strings"
)

// Resident returns the resident memory in bytes.
func Resident(pids []int) (uint64, error) {
	kib, err := sum(pids, "status", "VmRSS")
	return kib << 10, err
}

// PeakResident returns the most resident memory that a running process has had, in bytes.
func PeakResident(pid int) (uint64, error) {
	kib, err := sum([]int{pid}, "status", "VmHWM")
	return kib << 10, err
}

// Written returns the bytes written to disks so far, including those still in the kernel's cache.
func Written(pids []int) (uint64, error) { return sum(pids, "io", "write_bytes") }

// sum adds up a field of a file in each process's directory.
func sum(pids []int, file, field string) (total uint64, err error) {
	for _, pid := range pids {
		text, err := os.ReadFile(fmt.Sprintf("/proc/%d/%s", pid, file))
		if err != nil {
			return 0, err
		}
		var n uint64
		_, rest, _ := strings.Cut(string(text), "\n"+field+":")
		if _, err := fmt.Sscan(rest, &n); err != nil {
			return 0, fmt.Errorf("read %s of process %d: %w", field, pid, err)
		}
		total += n
	}
	return total, nil
}
