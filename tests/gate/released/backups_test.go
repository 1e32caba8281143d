package released

import (
	"encoding/json"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/ringfort/ringfort/cluster/backup"
	"github.com/ringfort/ringfort/cluster/backup/locations"
	"github.com/ringfort/ringfort/cluster/local"
	"github.com/ringfort/ringfort/internal/testing/testtier"
	"github.com/ringfort/ringfort/tests/harness"
)

// TestBackupsRestoreWhole restores the backups of each release, plain and encrypted: the newest
// backup alone, a point in time between two backups, and the latest change. It also forms a cluster
// from each of them.
func TestBackupsRestoreWhole(t *testing.T) {
	archives, err := filepath.Glob(filepath.Join("testdata", "*", "backups", "*.tar.gz"))
	if err != nil || len(archives) == 0 {
		t.Fatalf("no backups: %v", err)
	}
	keyFile := filepath.Join(t.TempDir(), "key")
	if err := os.WriteFile(keyFile, []byte(ageIdentity()+"\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	port := 26851
	if harness.Overlay != "" { // The soak can run a mutant beside this suite.
		port++
	}
	for _, archive := range archives {
		release, dir := filepath.Base(filepath.Join(archive, "..", "..")), unpacked(t, archive)
		points := map[string][]string{
			"backup":  nil, // its ID differs between the locations
			"between": {"--at", strings.TrimSpace(readFile(t, filepath.Join(dir, "between.time")))},
			"latest":  {"--at", "latest"},
		}
		if testtier.Of(t) < testtier.Soak { // The latest point reads both the backup and all its changes.
			points = map[string][]string{"latest": points["latest"]}
		}
		for location, key := range map[string][]string{"plain": nil, "encrypted": {"--key-file", keyFile}} {
			from := []string{"--from", filepath.Join(dir, location)}
			for point, at := range points {
				if at == nil {
					newest, err := backup.Find(t.Context(), locations.Dir(filepath.Join(dir, location)), "")
					harness.Check(t, err)
					at = []string{"--id", newest.ID}
				}
				t.Run(release+"/"+location+"/"+point, func(t *testing.T) {
					c := harness.New(t, t.TempDir(), local.Config{Nodes: 1, Shards: 2, Secure: true})
					c.Must(0, slices.Concat([]string{"backup", "verify", "--read"}, from)...)
					checkRestore(t, c.Operator, slices.Concat([]string{"backup", "restore"}, from, key, at), archive, filepath.Join(dir, point))
					checkNamespaces(t, c, filepath.Join(dir, point), true)
				})
				t.Run(release+"/"+location+"/"+point+"/seeded", func(t *testing.T) {
					c := harness.Supervise(t, harness.Config{Dir: t.TempDir(), FirstPort: port, Nodes: 1, Unformed: true})
					form := []string{"cluster", "init", "--wait", "--shards", "2", "--replication-factor", "1", "--no-access"} // this node has no certificates
					checkRestore(t, c.Operator, slices.Concat(form, from, key, at), archive, filepath.Join(dir, point))
					checkNamespaceList(t, c.Operator, filepath.Join(dir, point), true)
				})
			}
		}
	}
}

// checkRestore runs a command, and compares the cluster with the files that describe a point in time.
func checkRestore(t *testing.T, c harness.Operator, command []string, archive, point string) {
	c = c.With("RINGFORT_MUTANT=" + os.Getenv("RINGFORT_MUTANT")) // kvctl inherits no variables
	// No transaction was in progress at these points, so there is nothing to say about one.
	if r := c.Kvctl(command...); r.Code != 0 || strings.Contains(r.Stderr, "transaction") {
		t.Fatal(r)
	}
	got, want := c.Must(0, "scan", "-o", "ndjson").Stdout, readFile(t, point+".ndjson")
	if !slices.EqualFunc(parseItems(t, got), parseItems(t, want), item.restores) {
		t.Errorf("restored:\n%.40v\nwant:\n%.40v", parseItems(t, got), parseItems(t, want))
	}
	if hasVersion4(archive) {
		checkExport(t, c, point)
		checkSettings(t, c)
	}
	if hasVersion8(archive) {
		checkQuotas(t, c)
	}
}

// item is a line of kvctl scan without its version, which a restore does not keep.
type item struct {
	Key, Value string
	Base64     string `json:"value_base64"`
	Expires    time.Time
}

// restores allows for the delay of the write that sets a restored key's remaining TTL.
func (i item) restores(original item) bool {
	return i.Key == original.Key && i.Value == original.Value && i.Base64 == original.Base64 &&
		i.Expires.Sub(original.Expires).Abs() < 2*time.Minute
}

func parseItems(t *testing.T, lines string) (items []item) {
	for line := range strings.Lines(lines) {
		var i item
		if err := json.Unmarshal([]byte(line), &i); err != nil {
			t.Fatal(err)
		}
		items = append(items, i)
	}
	return items
}
