package main

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"net"
	"os"
	"os/exec"
	"strconv"
	"strings"
	"syscall"
	"testing"
)

// roleVariable makes the test binary a process whose end is looked at.
const roleVariable = "RINGFORT_KVNODE_TEST_ROLE"

func TestMain(m *testing.M) {
	switch os.Getenv(roleVariable) {
	case "panic":
		abortOnPanic()
		go panic("for the test")
		select {}
	case "node":
		net.DefaultResolver = &net.Resolver{PreferGo: true, Dial: func(context.Context, string, string) (net.Conn, error) {
			return nil, errors.New("the DNS server is down")
		}}
		main()
	case "files":
		fmt.Println(openFiles())
		os.Exit(0)
	}
	os.Exit(m.Run())
}

// as runs this binary in a role, with limits that a shell sets.
func as(t *testing.T, role, limits string) (stdout, stderr string, state *os.ProcessState) {
	t.Helper()
	binary, err := os.Executable()
	if err != nil {
		t.Fatal(err)
	}
	cmd := exec.CommandContext(t.Context(), "/bin/sh", "-c", limits+` && exec "$0"`, binary)
	cmd.Env = append(os.Environ(), roleVariable+"="+role)
	var out, errs bytes.Buffer
	cmd.Stdout, cmd.Stderr = &out, &errs
	_ = cmd.Run() // the state says how it ended
	if cmd.ProcessState == nil {
		t.Fatal("it did not run")
	}
	return out.String(), errs.String(), cmd.ProcessState
}

// A panic must not look like a mistake in the flags.
func TestAPanicAborts(t *testing.T) {
	_, stderr, state := as(t, "panic", "ulimit -c 0")
	if status := state.Sys().(syscall.WaitStatus); !status.Signaled() || status.Signal() != syscall.SIGABRT {
		t.Errorf("it ended with %v", state)
	}
	if !strings.Contains(stderr, "panic: for the test") || !strings.Contains(stderr, "goroutine ") {
		t.Errorf("it does not say why:\n%s", stderr)
	}
}

func TestTheLimitOfOpenFilesIsRaised(t *testing.T) {
	stdout, stderr, _ := as(t, "files", "ulimit -Sn 100 && ulimit -Hn 300")
	if files, err := strconv.Atoi(strings.TrimSpace(stdout)); err != nil || files < 299 { // Go stays one below
		t.Errorf("under a soft limit of 100 and a hard one of 300 it may open %q files\n%s", stdout, stderr)
	}
}
