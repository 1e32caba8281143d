package health

import (
	"strings"
	"testing"
	"time"

	adminv1 "github.com/ringfort/ringfort/api/admin/v1"
)

func TestAKilledNodeIsNotBlamedOnAFirewall(t *testing.T) {
	for _, tc := range []struct {
		refused bool
		down    time.Duration
		want    string
	}{
		{true, 12 * time.Second, "restart kvnode"},
		{true, 2 * time.Minute, "firewall"}, // it rejects connections, and lets gossip pass
		{false, 12 * time.Second, "firewall"},
	} {
		r := healthy()
		r.Nodes[3].Reachable = false
		r.Nodes[3].Alive, r.Nodes[3].Refused = true, tc.refused
		r.Nodes[0].LinksDown = []*adminv1.PeerLink{{NodeId: "id4", DownUs: uint64(tc.down.Microseconds())}}
		if hints := strings.Join(Diagnose(r, time.Time{}).Hints(), "\n"); !strings.Contains(hints, tc.want) {
			t.Errorf("%+v: the hints are %q", tc, hints)
		}
	}
}
