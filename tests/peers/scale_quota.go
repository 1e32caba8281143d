package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"strconv"
	"strings"
	"syscall"
	"time"

	"github.com/ringfort/ringfort/tests/peers/internal/cgroup"
)

// limitedCommand turns a copy of this program into a server with a CPU quota.
const limitedCommand = "limited"

// prepareQuotas returns the function that cleans up after the servers have exited.
func (b *scaleBench) prepareQuotas() (remove func() error, err error) {
	if b.Cores == 0 {
		return func() error { return nil }, nil
	}
	if b.cgroup == "" {
		if b.cgroup, err = cgroup.Own(); err != nil {
			return nil, err
		}
	}
	// The servers inherit the variable. More threads would only use up the quota sooner.
	if err := os.Setenv("GOMAXPROCS", fmt.Sprint(max(1, int(b.Cores)))); err != nil {
		return nil, err
	}
	if err := cgroup.Check(b.cgroup, b.Cores, b.Period); err != nil {
		return nil, fmt.Errorf("set a CPU quota: %w; run as root, or name a delegated group with -cgroup", err)
	}
	return func() error { return cgroup.RemoveAll(b.cgroup) }, nil
}

// limited returns a script that runs the program of a setup with a quota of its own. A node reads its
// quota when it starts, so it would not know of one that was set later.
func (b *scaleBench) limited(s setup) (script string, _ error) {
	if b.Cores == 0 {
		return s.binary, nil
	}
	self, err := os.Executable()
	if err != nil {
		return "", err
	}
	text := "#!/bin/sh\nexec"
	for _, word := range []string{self, limitedCommand, b.cgroup, strconv.Itoa(os.Getpid()), fmt.Sprint(b.Cores), b.Period.String(), s.binary} {
		text += " '" + strings.ReplaceAll(word, "'", `'\''`) + "'"
	}
	script = s.dir + ".sh"
	return script, os.WriteFile(script, []byte(text+` "$@"`+"\n"), 0o755)
}

func runLimited(_ context.Context, args []string) error {
	if len(args) < 5 {
		return errors.New("the arguments are a cgroup, the owner's process ID, cores, a period and a command")
	}
	owner, errOwner := strconv.Atoi(args[1])
	cores, errCores := strconv.ParseFloat(args[2], 64)
	period, errPeriod := time.ParseDuration(args[3])
	if err := errors.Join(errOwner, errCores, errPeriod); err != nil {
		return err
	}
	if err := cgroup.Enter(args[0], owner, cores, period); err != nil {
		return err
	}
	return syscall.Exec(args[4], args[4:], os.Environ())
}
