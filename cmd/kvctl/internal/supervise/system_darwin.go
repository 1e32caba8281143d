package supervise

import (
	"bytes"
	"os"
	"os/exec"

	"golang.org/x/sys/unix"
)

func executable() (string, error) { return os.Executable() }

// bindToSupervisor does nothing, because macOS gives all orphans to process 1.
func bindToSupervisor(*exec.Cmd) error { return nil }

// firstArgument returns what follows the name in a process's command line, or "" if that is unknown.
func firstArgument(id int) string {
	// A 32-bit count precedes the executable's path and the arguments, which are separated by zeros.
	raw, err := unix.SysctlRaw("kern.procargs2", id)
	if err != nil || len(raw) < 4 {
		return ""
	}
	if words := bytes.FieldsFunc(raw[4:], func(r rune) bool { return r == 0 }); len(words) > 2 {
		return string(words[2])
	}
	return ""
}

func listProcesses() ([]process, error) {
	all, err := unix.SysctlKinfoProcSlice("kern.proc.all")
	table := make([]process, len(all))
	for i := range all {
		p := &all[i]
		table[i] = process{id: int(p.Proc.P_pid), parent: int(p.Eproc.Ppid), group: int(p.Eproc.Pgid)}
	}
	return table, err
}
