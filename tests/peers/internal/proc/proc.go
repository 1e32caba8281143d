package proc

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"syscall"
)

// Syscalls counts the system calls of the read and write families. Linux does
// not count others, such as futex, epoll_wait and fsync, per process.
func Syscalls(pids []int) (uint64, error) { return sum(pids, "io", "syscr", "syscw") }

// ContextSwitches counts voluntary and involuntary switches of all live threads.
func ContextSwitches(pids []int) (uint64, error) {
	return sum(pids, "task/*/status", "voluntary_ctxt_switches", "nonvoluntary_ctxt_switches")
}

// Resident returns the resident memory in bytes.
func Resident(pids []int) (uint64, error) {
	kib, err := sum(pids, "status", "VmRSS")
	return kib << 10, err
}

// sum adds up the named "name: number" lines of the matching files of each process.
func sum(pids []int, pattern string, names ...string) (total uint64, err error) {
	for _, pid := range pids {
		paths, _ := filepath.Glob(fmt.Sprintf("/proc/%d/%s", pid, pattern))
		if len(paths) == 0 {
			return 0, fmt.Errorf("/proc/%d/%s does not exist", pid, pattern)
		}
		for _, path := range paths {
			text, err := os.ReadFile(path)
			if errors.Is(err, os.ErrNotExist) || errors.Is(err, syscall.ESRCH) {
				continue // The thread has just ended.
			} else if err != nil {
				return 0, err
			}
			for line := range strings.Lines(string(text)) {
				if name, value, _ := strings.Cut(line, ":"); slices.Contains(names, name) {
					n, err := strconv.ParseUint(strings.Trim(value, " \t\nkB"), 10, 64)
					if err != nil {
						return 0, fmt.Errorf("%s: %w", path, err)
					}
					total += n
				}
			}
		}
	}
	return total, nil
}
