package released

import (
	"crypto/rand"
	"encoding/json"
	"path/filepath"
	"runtime"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/ringfort/ringfort/api/wire"
	"github.com/ringfort/ringfort/cluster/local"
	"github.com/ringfort/ringfort/node/membership/identity"
	"github.com/ringfort/ringfort/shardmap"
	"github.com/ringfort/ringfort/tests/harness"
)

// stepTimeout bounds one step on a busy machine.
const stepTimeout = 2 * time.Minute

// awaitDeleteJob waits for the second recorded job, which must have been running when the cluster was
// opened. The first one is part of filling any cluster.
func awaitDeleteJob(t *testing.T, c *harness.Cluster, opened time.Time) {
	var jobs []struct {
		State string
		Ended time.Time
	}
	harness.Eventually(t, "the delete job ends", stepTimeout, func() bool {
		c.JSON(&jobs, "job", "list")
		return len(jobs) != 2 || jobs[1].State != "running"
	})
	if len(jobs) != 2 || jobs[1].State != "done" || jobs[1].Ended.Before(opened) {
		t.Fatalf("the jobs are %v, want a second one that was done after %v", jobs, opened)
	}
}

// checkPurge checks that a purged value cannot be replayed. An old recording hides it for its age alone,
// so the purge must also be in the shard map, which a split rebuilds from the system shard.
func checkPurge(t *testing.T, c *harness.Cluster, name string) {
	var purged struct {
		Key     string
		Version uint64
	}
	harness.Check(t, json.Unmarshal([]byte(readFile(t, name+".item.json")), &purged))
	const compacted = 14
	token := strings.TrimSpace(readFile(t, name+".token"))
	if r := c.Kvctl("watch", purged.Key, "--token", token, "--until", "now"); r.Code != compacted || r.Stdout != "" {
		t.Errorf("a watch from before the purge must be compacted: %v", r)
	}

	c.Must(0, "shard", "split", "2", "--timeout", stepTimeout.String())
	slot := shardmap.SlotOf([]byte(purged.Key))
	if floor := stopAndLoadMap(t, c).Purged().Of(shardmap.Arc{From: slot, To: slot + 1}); floor < purged.Version {
		t.Errorf("the history is purged up to version %d, but the value had version %d", floor, purged.Version)
	}
}

// stopAndLoadMap returns the shard map that the only node has stored. Clients are not told about purges.
func stopAndLoadMap(t *testing.T, c *harness.Cluster) *shardmap.Map {
	_, err := c.Stop(t.Context(), "n1")
	harness.Check(t, err)
	dir, err := identity.Open(vfs.Default, c.DataDir("n1"), rand.Reader, nil)
	harness.Check(t, err)
	defer dir.Close()
	stored, err := dir.LoadMap()
	harness.Check(t, err)
	m, err := wire.MapFromProto(stored)
	harness.Check(t, err)
	return m
}

// The standby's location has changes that the primary recorded after the standby was killed.
func TestAStandbyGoesOnFollowingAndIsPromoted(t *testing.T) {
	eachSite(t, "standby", func(t *testing.T, c *harness.Cluster, latest string) {
		checkRefuses(t, c, "is a standby")
		lastWrite, err := time.Parse(time.RFC3339, strings.TrimSpace(readFile(t, latest+".time")))
		harness.Check(t, err)
		harness.Eventually(t, "the standby follows up to the last write", stepTimeout, func() bool {
			role := roleOf(t, c)
			return role.State == "following" && role.CompleteUntil.After(lastWrite)
		})
		c.Must(0, "standby", "promote", "--primary-is-stopped")
		checkServes(t, c, latest)
		checkNamespaces(t, c, latest, true)
	})
}

func TestADemotedPrimaryRefusesUntilItIsReopened(t *testing.T) {
	eachSite(t, "demoted", func(t *testing.T, c *harness.Cluster, latest string) {
		checkRefuses(t, c, "was demoted")
		if role := roleOf(t, c); role.State != "demoted" {
			t.Errorf("the cluster is %s, want demoted", role.State)
		}
		c.Must(0, "standby", "demote", "--cancel")
		checkServes(t, c, latest)
		checkNamespaces(t, c, latest, false)
	})
}

// eachSite opens one site of each release. The files that begin with latest describe the primary's last state.
func eachSite(t *testing.T, site string, check func(t *testing.T, c *harness.Cluster, latest string)) {
	if runtime.GOOS != "linux" {
		t.Skip("the recorded clusters find their backup location through /proc/self/cwd")
	}
	archives, err := filepath.Glob(filepath.Join("testdata", "*", "sites", site+".tar.gz"))
	if err != nil || len(archives) == 0 {
		t.Fatalf("no sites: %v", err)
	}
	for _, archive := range archives {
		dir := filepath.Dir(archive)
		t.Run(filepath.Base(filepath.Dir(dir)), func(t *testing.T) {
			c := harness.New(t, unpacked(t, archive), local.Config{})
			check(t, c, filepath.Join(dir, "latest"))
		})
	}
}

type siteRole struct {
	State         string
	CompleteUntil time.Time `json:"complete_until"`
	Lease         float64   `json:"lease_s"`
}

// roleOf ignores the exit code, because the lag of a standby is the age of its recording.
func roleOf(t *testing.T, c *harness.Cluster) (role siteRole) {
	r := c.Kvctl("standby", "status", "-o", "json", "--timeout", stepTimeout.String())
	if err := json.Unmarshal([]byte(r.Stdout), &role); err != nil {
		t.Fatalf("%v: %v", err, r)
	}
	return role
}

func checkRefuses(t *testing.T, c *harness.Cluster, reason string) {
	for _, command := range [][]string{{"get", "counter"}, {"put", "refused", "x"}} {
		if r := c.Kvctl(command...); r.Code == 0 || !strings.Contains(r.Stderr, reason) {
			t.Errorf("want a refusal because the cluster %s: %v", reason, r)
		}
	}
}

// checkServes checks that a site has the primary's last keys and settings, and accepts writes.
func checkServes(t *testing.T, c *harness.Cluster, latest string) {
	got, want := parseItems(t, c.Must(0, "scan", "-o", "ndjson").Stdout), parseItems(t, readFile(t, latest+".ndjson"))
	if !slices.EqualFunc(got, want, item.restores) {
		t.Errorf("the keys are:\n%.40v\nwant:\n%.40v", got, want)
	}
	checkExport(t, c.Operator, latest)
	checkSettings(t, c.Operator)
	if hasVersion8(latest) {
		checkQuotas(t, c.Operator)
	}
	c.Must(0, "add", "counter", "1").Wants(t, "^43$")
	c.Agree()
}
