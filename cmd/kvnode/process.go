package main

import (
	crand "crypto/rand"
	"math/rand/v2"
	"os"
	"runtime/debug"
	"syscall"

	"golang.org/x/sys/unix"

	"github.com/ringfort/ringfort/node/nodetest/faultinject"
)

// abortOnPanic makes a panic, of any goroutine, end the process by SIGABRT, with the
// stacks of all goroutines on standard error. By itself Go exits with 2 then, which
// stands for a mistake in the flags, and which supervisors are told not to repeat.
func abortOnPanic() { debug.SetTraceback("crash") }

// openFiles is how many files the process may have open; 0 where there is no limit.
// Go's os package has raised the soft limit to the hard one before main began.
func openFiles() uint64 {
	var limit syscall.Rlimit
	if err := syscall.Getrlimit(syscall.RLIMIT_NOFILE, &limit); err != nil {
		return 0
	}
	if limit.Cur == unix.RLIM_INFINITY {
		return 0
	}
	return limit.Cur
}

// newInjector breaks this process. What it draws differs in each life.
func newInjector() *faultinject.Injector {
	var seed [32]byte
	_, _ = crand.Read(seed[:]) // it never fails
	return faultinject.New(faultinject.Options{Random: rand.New(rand.NewChaCha8(seed)), Exit: os.Exit})
}
