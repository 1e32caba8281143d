package released

import (
	"cmp"
	"debug/buildinfo"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/ringfort/ringfort/tests/harness"
)

// go.mod requires an older memberlist than it links, so losing its replace directive would silently
// drop the validation of gossip input.
func TestKvnodeLinksTheChosenRaftAndMemberlist(t *testing.T) {
	info, err := buildinfo.ReadFile(harness.Program(t, "kvnode"))
	harness.Check(t, err)
	linked := make(map[string]string)
	for _, dep := range info.Deps {
		linked[dep.Path] = cmp.Or(dep.Replace, dep).Version
	}
	for module, want := range map[string]string{
		"github.com/hashicorp/raft":       "v1.7.3",
		"github.com/hashicorp/memberlist": "v0.7.0",
	} {
		if linked[module] != want {
			t.Errorf("kvnode links %s %q, want %s", module, linked[module], want)
		}
	}
}

// Other modules ignore the replace and exclude directives of ours.
func TestAnOutsideModuleBuildsAsTheReadmeSays(t *testing.T) {
	const module = "github.com/ringfort/ringfort"
	harness.Check(t, harness.DependOnSources())
	root, err := filepath.Abs("../../..")
	harness.Check(t, err)
	_, program, _ := strings.Cut(readFile(t, filepath.Join(root, "README.md")), "```go\n")
	program, _, _ = strings.Cut(program, "```")

	dir := t.TempDir()
	for name, text := range map[string]string{
		"main.go": program,
		"fake.go": "package main\n\nimport _ \"" + module + "/client/kvtest\"\n",
	} {
		harness.Check(t, os.WriteFile(filepath.Join(dir, name), []byte(text), 0o600))
	}
	for _, args := range [][]string{
		{"mod", "init", "example.com/application"},
		{"mod", "edit", "-replace", module + "=" + root},
		{"mod", "tidy"},
		{"build", "."},
	} {
		cmd := exec.CommandContext(t.Context(), "go", args...)
		cmd.Dir = dir
		if out, err := cmd.CombinedOutput(); err != nil {
			t.Fatalf("%v: %v\n%s", cmd.Args, err, out)
		}
	}
}
