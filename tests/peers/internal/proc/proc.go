package proc

import (
	"fmt"
	"os"
	"strings"
)

// Resident returns the resident memory in bytes.
func Resident(pids []int) (total uint64, err error) {
	for _, pid := range pids {
		status, err := os.ReadFile(fmt.Sprintf("/proc/%d/status", pid))
		if err != nil {
			return 0, err
		}
		var kib uint64
		_, rest, _ := strings.Cut(string(status), "VmRSS:")
		if _, err := fmt.Sscan(rest, &kib); err != nil {
			return 0, fmt.Errorf("read the resident memory of process %d: %w", pid, err)
		}
		total += kib << 10
	}
	return total, nil
}
