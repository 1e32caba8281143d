package seeding

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/ringfort/ringfort/tests/harness"
)

func TestMain(m *testing.M) { os.Exit(harness.Main(m)) }

func TestSD5_InitFromABackup(t *testing.T) {
	location := t.TempDir()
	original := harness.Supervise(t, harness.Config{Dir: t.TempDir(), FirstPort: 26801, Nodes: 1, Init: []string{"--replication-factor", "1"}})
	original.Must(0, "put", "a", "1")
	original.Must(0, "put", "b", "2", "--database", "3")
	original.Must(0, "backup", "create", "--to", location)

	c := harness.Supervise(t, harness.Config{Dir: t.TempDir(), FirstPort: 26802, Nodes: 3, Unformed: true})
	command := []string{"cluster", "init", "--shards", "2", "--from", location}
	c.Must(2, "cluster", "init", "--at", "latest")

	packs, err := filepath.Glob(filepath.Join(location, "packs", "*"))
	harness.Check(t, err)
	intact, err := os.ReadFile(packs[0])
	harness.Check(t, err)
	harness.Check(t, os.WriteFile(packs[0], make([]byte, len(intact)), 0o600))
	if r := c.Must(9, append(command, "--wait")...); !strings.Contains(r.String(), filepath.Base(packs[0])) || !strings.Contains(r.Stderr, "to use another backup, stop all nodes") {
		t.Errorf("the error does not name the damaged pack and the way out: %s", r)
	}
	c.Must(9, "cluster", "status", "--check")
	c.Must(4, "backup", "abandon-restore", "--keep-keys")
	c.Must(4, append(command, "--resume-ttls")...)

	harness.Check(t, os.WriteFile(packs[0], intact, 0o600))
	var result struct{ Restored struct{ Records int } }
	if c.JSON(&result, command...); result.Restored.Records != 2 {
		t.Errorf("got %+v", result)
	}
	c.Nodes[0].Kill() // SD5
	c.Must(0, "get", "a", "--timeout", "1m").Wants(t, "1")
	c.Must(0, "get", "b", "--database", "3", "--timeout", "1m").Wants(t, "2")
	c.Must(4, append(command, "--wait")...)
}
