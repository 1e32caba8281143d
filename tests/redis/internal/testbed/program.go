package testbed

import (
	"os/exec"
	"testing"
)

// Program returns the path of an installed program. A missing one fails the test, because a
// skipped test would look like a passed one.
func Program(t *testing.T, name string) string {
	t.Helper()
	path, err := exec.LookPath(name)
	if err != nil {
		t.Fatalf("%v; make redis-clients installs what these tests need", err)
	}
	return path
}
