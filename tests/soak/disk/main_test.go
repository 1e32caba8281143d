//go:build linux

package disk

import (
	"flag"
	"os"
	"testing"

	"github.com/ringfort/ringfort/tests/harness"
)

var withFaults = flag.Bool("disk.faults", false, "let real disks hang and run full; needs root, takes minutes")

const (
	// roleVariable makes the test binary a file server, or tells it that it is in
	// a mount namespace of its own.
	roleVariable = "RINGFORT_DISK_TEST_ROLE"
	roleServer   = "server"
	roleInside   = "inside"
)

func TestMain(m *testing.M) {
	if os.Getenv(roleVariable) == roleServer {
		os.Exit(serveHangFS(os.Args[1], os.Args[2]))
	}
	flag.Parse()
	switch {
	case !*withFaults || os.Geteuid() != 0: // the tests say so
		os.Exit(m.Run())
	case os.Getenv(roleVariable) == roleInside:
		os.Exit(harness.Main(m))
	}
	os.Exit(harness.RunInside(roleVariable, roleInside))
}

// needed skips a test that cannot run here.
func needed(t *testing.T) {
	t.Helper()
	switch {
	case !*withFaults:
		t.Skip("NOT RUN: real disk faults take minutes and need root; run make fault-disk")
	case os.Geteuid() != 0:
		t.Skip("NOT RUN: NEEDS ROOT to mount file systems; run make fault-disk as root")
	}
}
