package local

import (
	"log/slog"
	"os"
	"path/filepath"
	"strings"
	"testing"
)

func TestTheLogSaysWhyANodeDied(t *testing.T) {
	const why = `the disk of "/a b" is stalled; exit_code=1`
	var text, asJSON, noCode strings.Builder
	slog.New(slog.NewTextHandler(&text, nil)).Error("disk failure: kvnode is exiting immediately", "error", why, "exit_code", 7)
	slog.New(slog.NewJSONHandler(&asJSON, nil)).Error("kvnode is exiting because of an error", "error", why, "exit_code", 5)
	slog.New(slog.NewTextHandler(&noCode, nil)).Error("kvnode is exiting because of an error", "error", "broken")
	for name, tc := range map[string]struct {
		log  string
		want Exit
	}{
		"text":         {text.String() + "level=WARN msg=later\n", Exit{7, why}},
		"JSON":         {asJSON.String(), Exit{5, why}},
		"no exit code": {noCode.String(), Exit{0, "broken"}},
		"panic":        {"panic: oops\n" + strings.Repeat("goroutine 1 [running]:\n", 10000), Exit{0, "panic: oops"}},
		"flags":        {"kvnode: unknown flag\nkvnode: see kvnode --help\n", Exit{0, "kvnode: unknown flag"}},
		"killed":       {"level=INFO msg=\"node started\"\n", Exit{0, noReason}},
	} {
		path, earlierRun := filepath.Join(t.TempDir(), "log"), text.String()
		if err := os.WriteFile(path, []byte(earlierRun+tc.log), 0o600); err != nil {
			t.Fatal(err)
		}
		if got := findExit(path, int64(len(earlierRun))); *got != tc.want {
			t.Errorf("%s: %+v; want %+v", name, *got, tc.want)
		}
	}
}
