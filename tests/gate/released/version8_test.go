package released

import (
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/ringfort/ringfort/tests/harness"
)

// hasVersion8 reports whether a path in testdata is from a release with storage quotas.
func hasVersion8(path string) bool { return versionOf(path) >= 8 }

func checkQuotas(t *testing.T, c harness.Operator) {
	type quota struct {
		Database int
		Prefix   string
		Limit    int64 `json:"limit_bytes"`
	}
	var got struct{ Quotas []quota }
	c.JSON(&got, "quota", "list")
	if want := []quota{{0, "user/", 1 << 30}, {15, "", 500e6}}; !slices.Equal(got.Quotas, want) {
		t.Errorf("the quotas are %v, want %v", got.Quotas, want)
	}
}

// awaitReshard waits for the recorded reshard from two shards to three, which had not taken a step.
func awaitReshard(t *testing.T, c *harness.Cluster) {
	var reshard struct {
		State  string
		Shards int
	}
	harness.Eventually(t, "the reshard ends", stepTimeout, func() bool {
		c.JSON(&reshard, "cluster", "reshard")
		return reshard.State != "running"
	})
	if reshard.State != "done" || reshard.Shards != 3 {
		t.Fatalf("the reshard is %s with %d shards, want done with 3", reshard.State, reshard.Shards)
	}
}

// These releases served clients during a restore, so resuming it could overwrite their writes.
func TestTheMigrationWaitsUntilAnUnfencedRestoreIsAbandoned(t *testing.T) {
	eachRestore(t, false, func(t *testing.T, c *harness.Cluster, name string) {
		const conflict = 4
		backup := strings.TrimSpace(readFile(t, name+".mark"))
		harness.Eventually(t, "the node says what the migration waits for", stepTimeout, func() bool {
			return strings.Contains(readFile(t, c.LogPath("n1")), backup+" is unfinished: run kvctl backup abandon-restore --keep-keys")
		})
		c.Must(conflict, "backup", "restore", "--from", unpacked(t, filepath.Join(filepath.Dir(name), "location.tar.gz")))
		c.Must(conflict, "backup", "abandon-restore", "--delete-keys")
		c.Must(0, "backup", "abandon-restore", "--keep-keys")
		got, want := c.Must(0, "scan", "-o", "ndjson", "--timeout", stepTimeout.String()).Stdout, readFile(t, name+".ndjson")
		if got != want {
			t.Errorf("the keys have changed. Then:\n%.4000s\nnow:\n%.4000s", want, got)
		}
		c.Must(0, "cluster", "upgrade", "finish")
	})
}

func TestAPrimaryKeepsItsLease(t *testing.T) {
	eachSite(t, "leased", func(t *testing.T, c *harness.Cluster, _ string) {
		awaitLease(t, c, "primary")
		c.Must(0, "add", "counter", "1").Wants(t, "^43$")
	})
}

func TestAStandbyRemembersTheLeaseOfItsPrimary(t *testing.T) {
	eachSite(t, "leased-standby", func(t *testing.T, c *harness.Cluster, _ string) {
		awaitLease(t, c, "following")
		checkRefuses(t, c, "is a standby")
	})
}

func awaitLease(t *testing.T, c *harness.Cluster, state string) {
	harness.Eventually(t, "the cluster is "+state+" with a lease of 30s", stepTimeout, func() bool {
		role := roleOf(t, c)
		return role.State == state && role.Lease == 30
	})
}

// The old primary had not acknowledged the promotion, and no operator had confirmed that it has stopped.
func TestAnUnconfirmedPromotionStands(t *testing.T) {
	eachSite(t, "unfenced", func(t *testing.T, c *harness.Cluster, _ string) {
		harness.Eventually(t, "the cluster knows that it was promoted", stepTimeout, func() bool {
			return roleOf(t, c).State == "promoted"
		})
		c.Must(0, "add", "counter", "1").Wants(t, "^43$")
	})
}
