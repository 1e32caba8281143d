package harness

import (
	"crypto/sha256"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"os/exec"
	"path"
	"path/filepath"
	"runtime"
	"testing"
)

// Release is a released build.
type Release struct {
	Version string
	Commit  string
	Level   int // the highest cluster level that it supports
}

// Releases lists all releases, oldest first, like the table in docs/operate/upgrade.md.
var Releases = []Release{
	{"0.1.0", "29ead54", 1}, {"0.2.0", "5cb3364", 2}, {"0.3.0", "c907879", 3}, {"0.4.0", "829fd31", 4},
	{"0.5.0", "3d2d5c2", 5}, {"0.6.0", "c97c766", 6}, {"0.7.0", "72d4096", 7}, {"0.8.0", "c936eb8", 8},
	{"0.9.0", "1e144ba", 9},
}

// LastRelease returns the only release from which a cluster can be upgraded node by node.
func LastRelease() Release { return Releases[len(Releases)-1] }

// buildRelease builds the commit $0 into $1/bin. Releases that require Raft v1.8.0 are built with
// v1.7.3 instead; go.mod explains the other edits.
const buildRelease = `set -e
git=$(git rev-parse --absolute-git-dir)
cd "$1"
git --git-dir "$git" archive -o source.tar "$0"
tar -xf source.tar
if grep -q 'hashicorp/raft v1.8.0' go.mod; then
	go mod edit -require github.com/hashicorp/raft@v1.7.3 \
		-require github.com/hashicorp/memberlist@v0.6.0 \
		-replace github.com/hashicorp/memberlist=github.com/hashicorp/memberlist@v0.7.0 \
		-require github.com/hashicorp/go-metrics@v0.6.0 \
		-exclude github.com/hashicorp/go-metrics@v0.7.0
fi
export CGO_ENABLED=0 GOWORK=off GOGC=400
go build -mod=mod -trimpath -buildvcs=false -ldflags '-s -w' -o bin/ ./cmd/kvnode ./cmd/kvctl`

// Build returns the path of the release's kvnode, in a directory that belongs to the test. Naming
// ./cmd/kvctl in others puts that into the same directory.
func (r Release) Build(t testing.TB, others ...string) string {
	t.Helper()
	cached, err := r.Programs()
	Check(t, err)
	names := []string{"kvnode"}
	for _, other := range others {
		names = append(names, path.Base(other))
	}
	dir := t.TempDir()
	Check(t, copyPrograms(dir, cached, names...))
	return filepath.Join(dir, "kvnode")
}

// Programs returns the release's directory in the user's cache, after building it from the Git
// history if it is missing. The directory appears by a rename, so it is always complete.
func (r Release) Programs() (string, error) {
	cache, err := os.UserCacheDir()
	if err != nil {
		return "", fmt.Errorf("find a directory for the programs of releases: %w", err)
	}
	cache = filepath.Join(cache, "ringfort-releases")
	recipe := sha256.Sum256([]byte(buildRelease + runtime.Version() + runtime.GOOS + runtime.GOARCH))
	dir := filepath.Join(cache, fmt.Sprintf("%s-%x", r.Commit, recipe[:6]))
	if _, err := os.Stat(dir); !errors.Is(err, fs.ErrNotExist) {
		return dir, err
	}

	if err := os.MkdirAll(cache, 0o755); err != nil {
		return "", err
	}
	source, err := os.MkdirTemp(cache, "source-")
	if err != nil {
		return "", err
	}
	defer os.RemoveAll(source)
	if out, err := exec.Command("sh", "-c", buildRelease, r.Commit, source).CombinedOutput(); err != nil {
		return "", fmt.Errorf("build release %s (a shallow clone needs git fetch --unshallow): %w\n%s", r.Version, err, out)
	}
	err = os.Rename(filepath.Join(source, "bin"), dir)
	if errors.Is(err, fs.ErrExist) { // Another suite has built it meanwhile.
		return dir, nil
	}
	return dir, err
}
