package torture

import (
	"bytes"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/ringfort/ringfort/cmd/kvctl/internal/cmdtest"
	"github.com/ringfort/ringfort/cmd/kvctl/internal/exit"
)

// A run is not begun whose report could not be written after it.
func TestTortureLooksWhereItsReportGoes(t *testing.T) {
	t.Setenv("TMPDIR", t.TempDir())
	var stderr bytes.Buffer
	code := cmdtest.Program{Command}.Run(t.Context(), cmdtest.NewEnv(&stderr, &stderr, nil),
		"torture", "--node-binary", "/nonexistent/kvnode", "--report", filepath.Join(t.TempDir(), "missing", "torture.html"))
	if code != exit.Usage || !strings.Contains(stderr.String(), "--report: open") {
		t.Errorf("exit code %d: %s", code, &stderr)
	}
	if left, err := os.ReadDir(os.TempDir()); len(left) > 0 || err != nil {
		t.Errorf("it left %v, %v", left, err)
	}
}

func TestWritableLeavesFilesAsTheyWere(t *testing.T) {
	there, missing := filepath.Join(t.TempDir(), "there"), filepath.Join(t.TempDir(), "missing")
	if err := os.WriteFile(there, []byte("old"), 0o644); err != nil {
		t.Fatal(err)
	}
	for _, path := range []string{"", there, missing} {
		if err := writable(path); err != nil {
			t.Errorf("%q: %v", path, err)
		}
	}
	if old, err := os.ReadFile(there); string(old) != "old" || err != nil {
		t.Errorf("%q, %v", old, err)
	}
	if _, err := os.Stat(missing); !os.IsNotExist(err) {
		t.Errorf("a file that was not there: %v", err)
	}
}
