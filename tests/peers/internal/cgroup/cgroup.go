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

// Limit creates a group below parent that may use so many cores in each period,
// and moves the process into it. Call remove after the process has exited.
func Limit(parent string, pid int, cores float64, period time.Duration) (remove func() error, err error) {
	dir := filepath.Join(parent, fmt.Sprintf("ringfort-bench-%d-%d", os.Getpid(), pid))
	if err := os.Mkdir(dir, 0o755); err != nil {
		return nil, err
	}
	remove = func() error { return os.Remove(dir) }
	length := period.Microseconds()
	quota := int64(cores * float64(length))
	err = write(dir, "cpu.max", quota, length)
	if errors.Is(err, os.ErrNotExist) { // version 1
		if err = write(dir, "cpu.cfs_period_us", length); errors.Is(err, os.ErrNotExist) {
			err = fmt.Errorf("%s does not give its children the cpu controller", parent)
		} else if err == nil {
			err = write(dir, "cpu.cfs_quota_us", quota)
		}
	}
	if err == nil {
		err = write(dir, "cgroup.procs", pid)
	}
	if err != nil {
		return nil, errors.Join(err, remove())
	}
	return remove, nil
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
