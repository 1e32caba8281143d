package released

import (
	"encoding/json"
	"reflect"
	"strings"
	"testing"

	"github.com/ringfort/ringfort/tests/harness"
)

// checkCopysets checks that the cluster still uses copysets, with the same nodes and shards.
func checkCopysets(t *testing.T, c *harness.Cluster, name string) {
	var got, want struct {
		Copysets []struct {
			Nodes  []string
			Shards []int
		}
	}
	harness.Check(t, json.Unmarshal([]byte(readFile(t, name+".plan.json")), &want))
	c.JSON(&got, "cluster", "plan")
	if !reflect.DeepEqual(got, want) {
		t.Errorf("the copysets are %v, want %v", got.Copysets, want.Copysets)
	}
}

// checkFormerLocation checks that the cluster still looks for a promoted standby in the location of its
// removed schedule.
func checkFormerLocation(t *testing.T, c *harness.Cluster) {
	r := c.Must(0, "backup", "schedule", "remove")
	if !strings.Contains(r.Stderr, "promoted standby in /proc/self/cwd/location") {
		t.Errorf("the cluster has forgotten its former location: %v", r)
	}
}

// The standby was promoted while this primary was stopped, so only the location says that it is replaced.
func TestAReplacedPrimaryCannotBeReopened(t *testing.T) {
	eachSite(t, "replaced", func(t *testing.T, c *harness.Cluster, _ string) {
		const conflict = 4
		c.Must(conflict, "standby", "demote", "--cancel")
		harness.Eventually(t, "the cluster knows that it is replaced", stepTimeout, func() bool {
			return roleOf(t, c).State == "replaced"
		})
		checkRefuses(t, c, "replaced")
	})
}
