package supervise

import (
	"os"
	"os/exec"

	"golang.org/x/sys/unix"
)

func executable() (string, error) { return os.Executable() }

// bindToSupervisor does nothing, because macOS gives all orphans to process 1.
func bindToSupervisor(*exec.Cmd) error { return nil }

func listProcesses() ([]process, error) {
	all, err := unix.SysctlKinfoProcSlice("kern.proc.all")
	table := make([]process, len(all))
	for i := range all {
		p := &all[i]
		table[i] = process{id: int(p.Proc.P_pid), parent: int(p.Eproc.Ppid), group: int(p.Eproc.Pgid)}
	}
	return table, err
}
