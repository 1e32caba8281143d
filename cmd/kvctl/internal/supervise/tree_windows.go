package supervise

import (
	"os"
	"os/exec"
	"runtime"
	"slices"
	"syscall"
	"unsafe"

	"golang.org/x/sys/windows"
)

// tree is a job object. The supervisor joins it first, so that every process is a member from its start.
type tree struct {
	cmd *exec.Cmd
	job windows.Handle
}

func newTree(cmd *exec.Cmd, _ int) (*tree, error) {
	job, err := windows.CreateJobObject(nil, nil)
	if err != nil {
		return nil, err
	}
	if err := setLimits(job, windows.JOB_OBJECT_LIMIT_KILL_ON_JOB_CLOSE); err != nil {
		return nil, err
	}
	return &tree{cmd: cmd, job: job}, windows.AssignProcessToJobObject(job, windows.CurrentProcess())
}

func setLimits(job windows.Handle, flags uint32) error {
	limits := new(windows.JOBOBJECT_EXTENDED_LIMIT_INFORMATION)
	limits.BasicLimitInformation.LimitFlags = flags
	var pinner runtime.Pinner // the address is passed as an integer
	pinner.Pin(limits)
	defer pinner.Unpin()
	_, err := windows.SetInformationJobObject(job, windows.JobObjectExtendedLimitInformation,
		uintptr(unsafe.Pointer(limits)), uint32(unsafe.Sizeof(*limits)))
	return err
}

func (t *tree) detach() bool { return setLimits(t.job, 0) == nil }

func (*tree) signalCommand(syscall.Signal) {}

func (t *tree) start() (<-chan int, error) {
	if err := t.cmd.Start(); err != nil {
		return nil, err
	}
	exit := make(chan int, 1)
	go func() {
		_ = t.cmd.Wait() // the exit code reflects any failure
		exit <- t.cmd.ProcessState.ExitCode()
	}()
	return exit, nil
}

// signal ignores everything but SIGKILL, because Windows has no general way to ask a process to stop.
// Whatever fails here is tried again until gone is true.
func (t *tree) signal(sig syscall.Signal) {
	if sig != syscall.SIGKILL {
		return
	}
	ids, _ := t.members()
	for _, id := range ids {
		if p, err := windows.OpenProcess(windows.PROCESS_TERMINATE, false, uint32(id)); err == nil {
			_ = windows.TerminateProcess(p, 128+uint32(sig))
			_ = windows.CloseHandle(p)
		}
	}
}

func (t *tree) gone() bool {
	ids, err := t.members()
	return err == nil && len(ids) == 0
}

// members lists the job without the supervisor. If the job is too large, it returns a part and an error.
func (t *tree) members() ([]uintptr, error) {
	list := new(struct { // JOBOBJECT_BASIC_PROCESS_ID_LIST
		_, count uint32
		ids      [4096]uintptr
	})
	var pinner runtime.Pinner
	pinner.Pin(list)
	defer pinner.Unpin()
	err := windows.QueryInformationJobObject(t.job, windows.JobObjectBasicProcessIdList,
		uintptr(unsafe.Pointer(list)), uint32(unsafe.Sizeof(*list)), nil)
	return slices.DeleteFunc(list.ids[:list.count], func(id uintptr) bool { return int(id) == os.Getpid() }), err
}
