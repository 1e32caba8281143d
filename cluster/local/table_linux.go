package local

import (
	"bytes"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"strconv"
	"strings"
	"syscall"
)

var processes processTable = procTable{}

// procTable reads /proc. Its start times are clock ticks since boot.
type procTable struct{}

func (procTable) stat(pid int) (procStat, error) {
	raw, err := os.ReadFile(fmt.Sprintf("/proc/%d/stat", pid))
	// With the hidepid mount option, permission is denied once another user has the pid.
	if errors.Is(err, fs.ErrNotExist) || errors.Is(err, fs.ErrPermission) || errors.Is(err, syscall.ESRCH) {
		return procStat{}, ErrNotRunning
	}
	if err != nil {
		return procStat{}, err
	}
	return parseStat(raw)
}

// parseStat reads /proc/PID/stat. The second field is the program's name in
// parentheses and may itself hold spaces and parentheses.
func parseStat(raw []byte) (procStat, error) {
	end := bytes.LastIndexByte(raw, ')')
	if end < 0 {
		return procStat{}, errors.New("/proc stat without a program name")
	}
	fields := strings.Fields(string(raw[end+1:]))
	const state, parent, threads, start = 0, 1, 17, 19 // fields 3, 4, 20 and 22 of proc_pid_stat(5)
	if len(fields) <= start {
		return procStat{}, fmt.Errorf("/proc stat with %d fields", len(fields))
	}
	ppid, err := strconv.Atoi(fields[parent])
	if err != nil {
		return procStat{}, fmt.Errorf("/proc stat: %w", err)
	}
	count, err := strconv.Atoi(fields[threads])
	if err != nil {
		return procStat{}, fmt.Errorf("/proc stat: %w", err)
	}
	ticks, err := strconv.ParseUint(fields[start], 10, 64)
	if err != nil {
		return procStat{}, fmt.Errorf("/proc stat: %w", err)
	}
	return procStat{state: fields[state][0], parent: ppid, threads: count, startTicks: ticks}, nil
}

func (procTable) bootID() (string, error) {
	raw, err := os.ReadFile("/proc/sys/kernel/random/boot_id")
	return strings.TrimSpace(string(raw)), err
}

func (procTable) commands() map[int][]string {
	commands := make(map[int][]string)
	entries, _ := os.ReadDir("/proc") // on an error, those that could be read
	for _, entry := range entries {
		pid, err := strconv.Atoi(entry.Name())
		if err != nil {
			continue
		}
		if raw, err := os.ReadFile(fmt.Sprintf("/proc/%d/cmdline", pid)); err == nil {
			commands[pid] = strings.Split(string(raw), "\x00")
		}
	}
	return commands
}
