package main

import (
	"os/exec"
	"testing"

	"github.com/ringfort/ringfort/internal/testing/testtier"
	"github.com/ringfort/ringfort/tests/mutants"
)

// A patch can still match after a name that it uses is gone. That breaks the build for all mutants.
func TestTheSharedBuildTypeChecks(t *testing.T) {
	testtier.Require(t, testtier.Gate)
	root, err := moduleRoot(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	r, err := newRunner(root, t.TempDir(), mutants.All())
	if err != nil {
		t.Fatal(err)
	}
	check := exec.Command("go", "run", "./internal/cmd/typecheck", "linux/amd64", "-overlay="+r.schema.overlay(), "./...")
	check.Dir = root
	if out, err := check.CombinedOutput(); err != nil {
		t.Fatalf("%v\n%s", err, out)
	}
}
