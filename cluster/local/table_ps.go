//go:build unix

package local

import (
	"errors"
	"fmt"
	"os/exec"
	"strconv"
	"strings"
	"syscall"
	"time"
)

// psTable runs ps(1), for systems without /proc. It uses only options that macOS and Linux
// share, so that it can be tested on both. Its start times are seconds since the Unix epoch.
type psTable struct{ program string }

func (t psTable) stat(pid int) (procStat, error) {
	cmd := exec.Command(t.program, "-o", "stat=", "-o", "ppid=", "-o", "lstart=", "-p", strconv.Itoa(pid))
	cmd.Env = []string{"LC_ALL=C", "TZ=UTC0"}
	cmd.SysProcAttr = &syscall.SysProcAttr{Setpgid: true} // out of reach of Ctrl-C
	out, err := cmd.Output()
	if err == nil {
		return parsePS(string(out))
	}
	// The exit code of ps is the same for a missing process and for a failure of its own.
	if errors.Is(syscall.Kill(pid, 0), syscall.ESRCH) {
		return procStat{}, ErrNotRunning
	}
	return procStat{}, fmt.Errorf("inspect process %d with %s: %w", pid, t.program, err)
}

// parsePS parses a line such as "Ss 1 Fri Jan  2 15:04:05 2026".
func parsePS(line string) (procStat, error) {
	fields := strings.Fields(line)
	if len(fields) < 3 {
		return procStat{}, fmt.Errorf("unexpected output of ps: %q", line)
	}
	state := fields[0]
	parent, parentErr := strconv.Atoi(fields[1])
	started, startErr := time.Parse(time.ANSIC, strings.Join(fields[2:], " "))
	if startErr != nil && state[0] == 'Z' { // a zombie need not have a start time
		return procStat{}, ErrNotRunning
	}
	if err := errors.Join(parentErr, startErr); err != nil {
		return procStat{}, fmt.Errorf("unexpected output of ps: %q: %w", line, err)
	}
	stat := procStat{state: state[0], parent: parent, threads: 1, startTicks: uint64(started.Unix())}
	if strings.Contains(state, "l") { // Linux: more than one thread
		stat.threads++
	}
	return stat, nil
}

func (psTable) bootID() (string, error) { return "", nil }

// commands splits at long flags: ps joins arguments with spaces, which a path may contain too.
func (t psTable) commands() map[int][]string {
	commands := make(map[int][]string)
	// A node that is missed here still holds the lock of its data directory.
	out, _ := exec.Command(t.program, "-A", "-ww", "-o", "pid=", "-o", "args=").Output()
	for line := range strings.Lines(string(out)) {
		number, command, _ := strings.Cut(strings.TrimSpace(line), " ")
		pid, err := strconv.Atoi(number)
		if err != nil {
			continue
		}
		for _, flag := range strings.Split(command, " --")[1:] {
			commands[pid] = append(commands[pid], strings.SplitN("--"+flag, " ", 2)...)
		}
	}
	return commands
}
