package harness

import (
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
	"testing"
)

const module = "github.com/ringfort/ringfort"

// Overlay names a file (see go help build) that replaces source files of the programs, for mutants.
var Overlay string

// programs is the directory for today's programs while Main runs.
var programs string

// prebuiltVariable names a directory with today's programs. The Makefile sets it after it has built
// them, so that each suite need not link its own.
const prebuiltVariable = "TEST_PROGRAMS"

var buildPrograms = sync.OnceValue(func() error {
	return errors.Join(Install(programs), DependOnSources())
})

// Main runs the tests of a package that uses Program, and returns their exit code.
func Main(m *testing.M) int {
	var err error
	if programs, err = os.MkdirTemp("", "ringfort-programs-"); err != nil {
		fmt.Fprintln(os.Stderr, err)
		return 1
	}
	defer os.RemoveAll(programs)
	return m.Run()
}

// Program returns the path of today's kvnode or kvctl. The first call builds both, so that a suite
// whose tests are skipped builds nothing.
func Program(t testing.TB, name string) string {
	t.Helper()
	if programs == "" {
		t.Fatal("the package's TestMain must call harness.Main")
	}
	Check(t, buildPrograms())
	return filepath.Join(programs, name)
}

// Install puts today's kvnode and kvctl into a directory, which it creates.
func Install(dir string) error {
	if prebuilt := os.Getenv(prebuiltVariable); prebuilt != "" && Overlay == "" {
		return copyPrograms(dir, prebuilt, "kvnode", "kvctl")
	}
	return Build(dir, "cmd/kvnode", "cmd/kvctl")
}

// copyPrograms gives a suite its own copies, which a later build cannot replace. Another process
// writes them, because a file that this one had open during a fork may refuse to run (ETXTBSY).
func copyPrograms(to, from string, names ...string) error {
	if err := os.MkdirAll(to, 0o755); err != nil {
		return err
	}
	for _, name := range names {
		if out, err := exec.Command("cp", filepath.Join(from, name), to).CombinedOutput(); err != nil {
			return fmt.Errorf("copy %s: %w\n%s", name, err, out)
		}
	}
	return nil
}

// Build builds commands, named as in "cmd/kvnode", into a directory, which it creates. It builds in
// the main module, so that modules of tests need not have the programs' dependencies.
func Build(dir string, commands ...string) error {
	root, err := moduleRoot()
	if err != nil {
		return err
	}
	args := []string{"build", "-C", root, "-ldflags=-s -w", "-o", dir + string(filepath.Separator)}
	if Overlay != "" {
		args = append(args, "-overlay", Overlay)
	}
	for _, c := range commands {
		args = append(args, "./"+c)
	}
	if out, err := exec.Command("go", args...).CombinedOutput(); err != nil {
		return fmt.Errorf("go build: %w\n%s", err, out)
	}
	return nil
}

// DependOnSources keeps go test from reusing a cached result after a program or the client has changed.
// The cache knows only the files that a test itself looks at, so a call from TestMain has no effect.
func DependOnSources() error {
	root, err := moduleRoot()
	if err != nil {
		return err
	}
	const sources = `{{if and .Module .Module.Main}}{{println .Module.GoMod}}{{println .Dir}}
		{{- range .GoFiles}}{{$.Dir}}/{{println .}}{{end}}
		{{- range .EmbedFiles}}{{$.Dir}}/{{println .}}{{end}}{{end}}`
	out, err := exec.Command("go", "list", "-C", root, "-deps", "-f", sources, "./cmd/kvnode", "./cmd/kvctl", "./client/...").Output()
	if err != nil {
		return fmt.Errorf("list the sources of the programs: %w", err)
	}
	for name := range strings.Lines(string(out)) {
		if _, err := os.Stat(strings.TrimSpace(name)); err != nil {
			return err
		}
	}
	// Prebuilt programs can be older than their sources, so the result also depends on them.
	if prebuilt := os.Getenv(prebuiltVariable); prebuilt != "" {
		_, err = os.ReadDir(prebuilt)
	}
	return err
}

func moduleRoot() (string, error) {
	root, err := exec.Command("go", "list", "-m", "-f", "{{.Dir}}", module).Output()
	if err != nil {
		return "", fmt.Errorf("find the main module: %w", err)
	}
	return strings.TrimSpace(string(root)), nil
}
