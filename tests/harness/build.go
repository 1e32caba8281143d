package harness

import (
	"fmt"
	"os/exec"
	"path/filepath"
	"strings"
)

const module = "github.com/ringfort/ringfort/"

// Build builds commands, named as in "cmd/kvnode", into a directory, which is made if
// it does not exist. With an overlay (go help build) some source files are replaced by
// others; empty is none. The error has what the compiler says.
func Build(dir, overlay string, commands ...string) error {
	args := []string{"build", "-o", dir + string(filepath.Separator)}
	if overlay != "" {
		args = append(args, "-overlay", overlay)
	}
	for _, c := range commands {
		args = append(args, module+c)
	}
	if out, err := exec.Command("go", args...).CombinedOutput(); err != nil {
		return fmt.Errorf("go build: %w\n%s", err, out)
	}
	return nil
}

// Release is a released build.
type Release struct {
	Commit string
	Level  int // the highest cluster level that it supports
}

// Releases lists all releases, oldest first.
var Releases = []Release{{"29ead54", 1}, {"5cb3364", 2}, {"c907879", 3}}

// Build builds the release's kvnode from the Git history into dir, which it creates.
func (r Release) Build(dir string) error {
	gitDir, err := exec.Command("git", "rev-parse", "--absolute-git-dir").Output()
	if err != nil {
		return fmt.Errorf("find the history: %w", err)
	}
	script := `mkdir -p "$2/source" && cd "$2/source" && git --git-dir "$1" archive "$0" | tar -x && go build -o ../ ./cmd/kvnode`
	if out, err := exec.Command("sh", "-c", script, r.Commit, strings.TrimSpace(string(gitDir)), dir).CombinedOutput(); err != nil {
		return fmt.Errorf("build %s: %w\n%s", r.Commit, err, out)
	}
	return nil
}
