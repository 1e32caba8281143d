// Package workcount lets a test check how the work of a package grows, by counting the statements that it
// executes. Unlike a duration, that count does not depend on the machine.
package workcount

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"testing"

	"github.com/ringfort/ringfort/internal/bounded"
	"github.com/ringfort/ringfort/internal/testing/testtier"
)

// sizeVariable tells the test that it is being counted, and for which size.
const sizeVariable = "WORKCOUNT_SIZE"

// RequireLinear fails if eight times the size takes more than twelve times the statements of the test's
// package. It repeats the test in a build with coverage counters, so it belongs to the soak tier.
func RequireLinear(t *testing.T, size int, work func(size int)) {
	t.Helper()
	if counted, err := strconv.Atoi(os.Getenv(sizeVariable)); err == nil {
		work(counted)
		return
	}
	testtier.Require(t, testtier.Soak)
	small := statements(t, size)
	large := statements(t, 8*size)
	t.Logf("%d statements for the size %d, and %d for %d", small, size, large, 8*size)
	if small == 0 || large > 12*small {
		t.Error("the work does not grow linearly")
	}
}

func statements(t *testing.T, size int) (total int64) {
	path := filepath.Join(t.TempDir(), "cover")
	cmd := exec.CommandContext(t.Context(), "go", "test", "-count=1", "-covermode=count", "-coverprofile", path, "-run", "^"+t.Name()+"$")
	cmd.Env = append(os.Environ(), fmt.Sprint(sizeVariable, "=", size))
	if out, err := cmd.CombinedOutput(); err != nil {
		t.Fatalf("the counted test failed: %v\n%s", err, out)
	}
	profile, err := bounded.ReadFile(path, 64<<20)
	if err != nil {
		t.Fatal(err)
	}
	_, blocks, _ := strings.Cut(string(profile), "\n") // the first line has the mode
	for line := range strings.Lines(blocks) {
		var place string
		var inBlock, runs int64
		if _, err := fmt.Sscan(line, &place, &inBlock, &runs); err != nil {
			t.Fatalf("the profile has the line %q: %v", line, err)
		}
		total += inBlock * runs
	}
	return total
}
