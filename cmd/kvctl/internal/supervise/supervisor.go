package supervise

import (
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"runtime"
	"strconv"
	"syscall"

	"github.com/ringfort/ringfort/internal/clock"
)

// Main is the supervisor process, and returns its exit code. Its arguments are the descriptors of the
// two pipes and the command. The goroutines that it starts end with the process.
func Main(args []string) int {
	runtime.LockOSThread()                // Linux kills the command when the thread that started it exits
	catchSignals(make(chan os.Signal, 1)) // a service manager signals all processes, and this one must be the last to exit
	if err := serve(args); err != nil {
		fmt.Fprintln(os.Stderr, "error: supervisor:", err)
		return 1
	}
	return 0
}

func serve(args []string) error {
	if len(args) < 3 {
		return errors.New("this mode is internal; use kvctl lock")
	}
	in, inErr := inheritedPipe(args[0])
	out, outErr := inheritedPipe(args[1])
	if err := errors.Join(inErr, outErr); err != nil {
		return err
	}
	messages := json.NewDecoder(in)
	var p plan
	if err := messages.Decode(&p); err != nil {
		return fmt.Errorf("read the deadline: %w", err)
	}
	orders := make(chan order)
	go func() {
		defer close(orders)
		for o := (order{}); messages.Decode(&o) == nil; {
			orders <- o
		}
	}()
	cmd := exec.Command(args[2], args[3:]...)
	cmd.Stdin, cmd.Stdout, cmd.Stderr = os.Stdin, os.Stdout, os.Stderr
	processes, err := newTree(cmd, p.Group)
	if err != nil {
		return fmt.Errorf("track the command's processes: %w", err)
	}
	result := enforce(processes, p, orders, clock.NewSystem())
	_ = json.NewEncoder(out).Encode(result) // this fails only if the reader has been killed
	return nil
}

func inheritedPipe(descriptor string) (*os.File, error) {
	fd, err := strconv.ParseUint(descriptor, 10, 32)
	if err != nil {
		return nil, err
	}
	syscall.CloseOnExec(handle(fd))
	return os.NewFile(uintptr(fd), "pipe"), nil
}
