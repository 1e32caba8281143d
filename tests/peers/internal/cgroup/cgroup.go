package cgroup

import (
	"cmp"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"
)

// Own returns the directory of this process's group in the hierarchy that has
// the cpu controller.
func Own() (string, error) {
	text, err := os.ReadFile("/proc/self/cgroup")
	if err != nil {
		return "", err
	}
	var v1, v2 string
	for line := range strings.Lines(string(text)) {
		_, rest, _ := strings.Cut(strings.TrimSpace(line), ":")
		switch controllers, path, _ := strings.Cut(rest, ":"); {
		case slices.Contains(strings.Split(controllers, ","), "cpu"):
			v1 = filepath.Join("/sys/fs/cgroup/cpu", path)
		case controllers == "":
			v2 = filepath.Join("/sys/fs/cgroup", path)
		}
	}
	if v1 == "" && v2 == "" {
		return "", errors.New("no cgroup hierarchy has the cpu controller")
	}
	return cmp.Or(v1, v2), nil
}

// Check reports whether this process can create groups with a quota below parent.
func Check(parent string, cores float64, period time.Duration) error {
	_, err := create(parent, os.Getpid(), os.Getpid(), cores, period)
	return errors.Join(err, RemoveAll(parent))
}

// Enter moves this process into a new group below parent that may use so many
// cores in each period. The process owner calls RemoveAll after this one has exited.
func Enter(parent string, owner int, cores float64, period time.Duration) error {
	return limit(parent, owner, os.Getpid(), cores, period)
}

// Move is Enter for another process, which this one owns.
func Move(parent string, pid int, cores float64, period time.Duration) error {
	return limit(parent, os.Getpid(), pid, cores, period)
}

func limit(parent string, owner, pid int, cores float64, period time.Duration) error {
	dir, err := create(parent, owner, pid, cores, period)
	if err != nil {
		return err
	}
	return write(dir, "cgroup.procs", pid)
}

// RemoveAll removes the groups below parent that this process owns.
func RemoveAll(parent string) error {
	entries, err := os.ReadDir(parent)
	for _, e := range entries {
		if strings.HasPrefix(e.Name(), prefix(os.Getpid())) {
			err = errors.Join(err, os.Remove(filepath.Join(parent, e.Name())))
		}
	}
	return err
}

func prefix(owner int) string { return fmt.Sprintf("ringfort-bench-%d-", owner) }

func create(parent string, owner, pid int, cores float64, period time.Duration) (dir string, _ error) {
	dir = filepath.Join(parent, fmt.Sprint(prefix(owner), pid))
	if err := os.Mkdir(dir, 0o755); err != nil {
		return "", err
	}
	length := period.Microseconds()
	quota := int64(cores * float64(length))
	err := write(dir, "cpu.max", quota, length)
	if errors.Is(err, os.ErrNotExist) { // version 1
		if err = write(dir, "cpu.cfs_period_us", length); errors.Is(err, os.ErrNotExist) {
			err = fmt.Errorf("%s does not give its children the cpu controller", parent)
		} else if err == nil {
			err = write(dir, "cpu.cfs_quota_us", quota)
		}
	}
	return dir, err
}

// write sets a control file. It never creates one, so it fails outside a cgroup.
func write(dir, name string, values ...any) error {
	f, err := os.OpenFile(filepath.Join(dir, name), os.O_WRONLY, 0)
	if err != nil {
		return err
	}
	_, err = fmt.Fprintln(f, values...)
	return errors.Join(err, f.Close())
}
