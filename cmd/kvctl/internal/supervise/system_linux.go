package supervise

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"strconv"

	"golang.org/x/sys/unix"
)

// executable names this program even if an upgrade has replaced its file in the meantime.
func executable() (string, error) { return "/proc/self/exe", nil }

// bindToSupervisor makes the supervisor adopt the command's orphans, and the command die with it.
func bindToSupervisor(cmd *exec.Cmd) error {
	cmd.SysProcAttr.Pdeathsig = unix.SIGKILL
	return unix.Prctl(unix.PR_SET_CHILD_SUBREAPER, 1, 0, 0, 0)
}

func listProcesses() ([]process, error) {
	if self, _ := os.Readlink("/proc/self"); self != strconv.Itoa(os.Getpid()) {
		return nil, errors.New("/proc is not mounted for this PID namespace")
	}
	entries, err := os.ReadDir("/proc")
	if err != nil {
		return nil, err
	}
	var table []process
	for _, entry := range entries {
		id, err := strconv.Atoi(entry.Name())
		if err != nil {
			continue
		}
		if p, err := readProcess(id); err == nil { // otherwise it has exited or is hidden
			table = append(table, p)
		}
	}
	return table, nil
}

// firstArgument returns what follows the name in a process's command line, or "" if that is unknown.
func firstArgument(id int) string {
	file, err := os.Open(fmt.Sprintf("/proc/%d/cmdline", id))
	if err != nil {
		return ""
	}
	defer file.Close()
	line, _ := io.ReadAll(io.LimitReader(file, 2*unix.PathMax))
	_, line, _ = bytes.Cut(line, []byte{0})
	first, _, _ := bytes.Cut(line, []byte{0})
	return string(first)
}

// readProcess parses "ID (NAME) STATE PARENT GROUP …", where the name may contain any character.
func readProcess(id int) (process, error) {
	p := process{id: id}
	file, err := os.Open(fmt.Sprintf("/proc/%d/stat", id))
	if err != nil {
		return p, err
	}
	defer file.Close()
	stat, err := io.ReadAll(io.LimitReader(file, 256))
	if err != nil {
		return p, err
	}
	var state string
	_, err = fmt.Sscan(string(stat[bytes.LastIndexByte(stat, ')')+1:]), &state, &p.parent, &p.group)
	return p, err
}
