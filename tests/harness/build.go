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

var buildPrograms = sync.OnceValue(func() error {
	return errors.Join(Build(programs, "cmd/kvnode", "cmd/kvctl"), DependOnSources())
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

// Build builds commands, named as in "cmd/kvnode", into a directory, which it creates. It builds in
// the main module, so that modules of tests need not have the programs' dependencies.
func Build(dir string, commands ...string) error {
	root, err := moduleRoot()
	if err != nil {
		return err
	}
	args := []string{"build", "-C", root, "-o", dir + string(filepath.Separator)}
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

// DependOnSources keeps go test from reusing a cached result after kvnode or kvctl has changed.
// The cache knows only the files that a test itself looks at, so a call from TestMain has no effect.
func DependOnSources() error {
	root, err := moduleRoot()
	if err != nil {
		return err
	}
	const sources = `{{if and .Module .Module.Main}}{{println .Module.GoMod}}{{println .Dir}}
		{{- range .GoFiles}}{{$.Dir}}/{{println .}}{{end}}
		{{- range .EmbedFiles}}{{$.Dir}}/{{println .}}{{end}}{{end}}`
	out, err := exec.Command("go", "list", "-C", root, "-deps", "-f", sources, "./cmd/kvnode", "./cmd/kvctl").Output()
	if err != nil {
		return fmt.Errorf("list the sources of the programs: %w", err)
	}
	for name := range strings.Lines(string(out)) {
		if _, err := os.Stat(strings.TrimSpace(name)); err != nil {
			return err
		}
	}
	return nil
}

func moduleRoot() (string, error) {
	root, err := exec.Command("go", "list", "-m", "-f", "{{.Dir}}", module).Output()
	if err != nil {
		return "", fmt.Errorf("find the main module: %w", err)
	}
	return strings.TrimSpace(string(root)), nil
}

// Release is a released build.
type Release struct {
	Version string
	Commit  string
	Level   int // the highest cluster level that it supports
}

// Releases lists all releases, oldest first, like the table in docs/operate/upgrade.md.
var Releases = []Release{
	{"0.1.0", "29ead54", 1}, {"0.2.0", "5cb3364", 2}, {"0.3.0", "c907879", 3}, {"0.4.0", "829fd31", 4},
	{"0.5.0", "3d2d5c2", 5},
}

// Build builds the release's kvnode from the Git history and returns its path.
// It builds the packages in others, such as ./cmd/kvctl, into the same directory.
func (r Release) Build(t testing.TB, others ...string) string {
	t.Helper()
	const script = `git=$(git rev-parse --absolute-git-dir) && mkdir "$1/source" && cd "$1/source" &&
		git --git-dir "$git" archive "$0" | tar -x && go mod edit -require github.com/hashicorp/raft@v1.7.3 -require github.com/hashicorp/memberlist@v0.6.0 -require github.com/hashicorp/go-metrics@v0.6.0 && go build -mod=mod -o ../ ./cmd/kvnode $2`
	dir := t.TempDir()
	if out, err := exec.Command("sh", "-c", script, r.Commit, dir, strings.Join(others, " ")).CombinedOutput(); err != nil {
		t.Fatalf("build release %s (a shallow clone needs git fetch --unshallow): %v\n%s", r.Version, err, out)
	}
	return filepath.Join(dir, "kvnode")
}
