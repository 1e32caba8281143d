package clientdiff

import (
	"flag"
	"fmt"
	"math/rand/v2"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/ringfort/ringfort/tests/harness"
)

var (
	draws     = flag.Int("clientdiff.n", 0, "number of draws; 0 skips the test")
	firstSeed = flag.Uint64("clientdiff.seed", 0, "seed of the first draw; 0 draws one")
	candidate = flag.String("clientdiff.candidate", "", "commit to test, whose reads show one moment by default; the default is the working tree")
)

const (
	module = "github.com/ringfort/ringfort/"
	suite  = "tests/soak/clientdiff"
	// shared is the generated code, which both clients take from the candidate. A program can register
	// each protobuf name only once.
	shared = "api/kv/v1"
)

func TestTheClientFinishesWhatTheReleasedOneFinishes(t *testing.T) {
	if *draws == 0 {
		t.Skip("run make client-diff")
	}
	seed := *firstSeed
	if seed == 0 {
		seed = 1 + rand.Uint64N(1e9)
	}
	t.Logf("make client-diff N=%d SEED=%d CANDIDATE=%s", *draws, seed, *candidate)

	tree := t.TempDir()
	copyCandidate(t, tree)
	addRelease(t, tree, harness.LastRelease())
	compare := exec.Command("go", "test", "-trimpath", "-buildvcs=false", "-vet=off", "-count=1", "-timeout=0", "-v", "./"+suite+"/compare",
		fmt.Sprint("-compare.n=", *draws), fmt.Sprint("-compare.seed=", seed))
	compare.Dir = tree
	compare.Env = append(os.Environ(), "GOWORK=off", "GOGC=400")
	compare.Stdout = os.Stdout
	compare.Stderr = os.Stderr
	if err := compare.Run(); err != nil {
		t.Errorf("the comparison has failed (%v); repeat a draw with make client-diff N=1 SEED=its-seed CANDIDATE=%s", err, *candidate)
	}
}

// shell runs a script in the root of the repository.
func shell(t *testing.T, script string, args ...string) {
	t.Helper()
	cmd := exec.Command("sh", append([]string{"-ec", script, "sh"}, args...)...)
	cmd.Dir = "../../.."
	if out, err := cmd.CombinedOutput(); err != nil {
		t.Fatalf("%s with %q (a shallow clone needs git fetch --unshallow): %v\n%s", script, args, err, out)
	}
}

func extract(t *testing.T, commit, dir string) {
	t.Helper()
	shell(t, `git archive -o "$2/source.tar" "$1"; tar -xf "$2/source.tar" -C "$2"`, commit, dir)
}

// copyCandidate always takes this suite from the working tree, so that a seed means the same for any commit.
func copyCandidate(t *testing.T, tree string) {
	if *candidate == "" {
		shell(t, `git ls-files -co --exclude-standard | while read -r f; do [ ! -e "$f" ] || echo "$f"; done |
			tar -cf "$1/source.tar" -T -; tar -xf "$1/source.tar" -C "$1"`, tree)
		return
	}
	extract(t, *candidate, tree)
	harness.Check(t, os.RemoveAll(filepath.Join(tree, suite)))
	harness.Check(t, os.CopyFS(filepath.Join(tree, suite), os.DirFS(".")))
}

// addRelease adds the release's client, the packages that it imports, and the program.
func addRelease(t *testing.T, tree string, release harness.Release) {
	name := "v" + strings.ReplaceAll(release.Version, ".", "_")
	source := t.TempDir()
	extract(t, release.Commit, source)
	harness.Check(t, os.RemoveAll(filepath.Join(source, suite)))
	harness.Check(t, os.CopyFS(filepath.Join(source, suite), os.DirFS(".")))

	imports := strings.NewReplacer(
		`"`+module+shared+`"`, `"`+module+shared+`"`,
		`"`+module+suite+`/plan"`, `"`+module+suite+`/plan"`,
		`"`+module, `"`+module+name+"/")
	for _, dir := range []string{"api/wire", "client", "internal", "shardmap", suite + "/program"} {
		copySources(t, filepath.Join(source, dir), filepath.Join(tree, name, dir), imports)
	}
	entry := fmt.Sprintf("package compare\n\nimport program %q\n\nfunc init() { released = build{%q, program.Run} }\n",
		module+name+"/"+suite+"/program", release.Version)
	harness.Check(t, os.WriteFile(filepath.Join(tree, suite, "compare", "released_test.go"), []byte(entry), 0o644))
}

func copySources(t *testing.T, from, to string, imports *strings.Replacer) {
	entries, err := os.ReadDir(from)
	harness.Check(t, err)
	harness.Check(t, os.MkdirAll(to, 0o755))
	for _, entry := range entries {
		name := entry.Name()
		if entry.IsDir() {
			copySources(t, filepath.Join(from, name), filepath.Join(to, name), imports)
			continue
		}
		text, err := os.ReadFile(filepath.Join(from, name))
		harness.Check(t, err)
		harness.Check(t, os.WriteFile(filepath.Join(to, name), []byte(imports.Replace(string(text))), 0o644))
	}
}
