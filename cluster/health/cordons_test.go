package health

import (
	"strings"
	"testing"
	"time"

	adminv1 "github.com/ringfort/ringfort/api/admin/v1"
	kvv1 "github.com/ringfort/ringfort/api/kv/v1"
)

func TestMT3_StopRisk(t *testing.T) {
	low := &adminv1.DiskUsage{SpaceLevel: "low"}
	for want, change := range map[string]func(*response){
		"": func(r *response) {
			r.Nodes[3].Reachable = false // it holds nothing
			r.Shards[0].Replicas[0].Problem = "rejecting new ephemeral keys"
			r.Shards[0].Replicas[1].Problem = "a command on a collection has failed internally"
			r.Nodes[0].Disk, r.Nodes[1].Disk = low, low // puts are refused already
		},
		"is still moving":     func(r *response) { r.Shards[0].Record.Replicas[2].Role = kvv1.Role_ROLE_LEARNER },
		`n2 reports "stuck"`:  func(r *response) { r.Shards[0].Replicas[1].Problem = "stuck" },
		"still leads shard 2": func(r *response) { r.Shards[0].LeaderNode = "id3" },
		"no serving leader":   func(r *response) { r.Shards[0].Ready = false },
		"differ":              func(r *response) { r.Shards[0].Divergence = new(adminv1.Verification) },
		"n2 is unreachable":   func(r *response) { r.Nodes[1].Reachable = false },
		"n2 is also cordoned": func(r *response) { r.Nodes[1].Node.CordonedUntilUs = 1 },
		"n2 is stopping":      func(r *response) { r.Nodes[1].Phase = "stopping" },
		"n2 has a stalled":    func(r *response) { r.Nodes[1].Disk = &adminv1.DiskUsage{Hangs: true} },
		"n2 is low":           func(r *response) { r.Nodes[1].Disk = low },
		"n2 has no link":      func(r *response) { r.Nodes[0].LinksDown = []*adminv1.PeerLink{{NodeId: "id2"}} },
		"n2 has not caught":   func(r *response) { r.Shards[0].Replicas[1].ReceivingSnapshot = true },
		"n2 has no working":   func(r *response) { r.Shards[0].Replicas[1].State = StateQuarantined },
		"fewer than 3 voters": func(r *response) { r.Shards[0].Record.Replicas = r.Shards[0].Record.Replicas[1:] },
	} {
		r := healthy()
		for _, replica := range r.Shards[0].Replicas {
			replica.LeaderNode = "id1"
		}
		r.Shards[0].Replicas[0].State, r.Shards[0].Replicas[0].Ready = "leader", true
		change(r)
		if got := Diagnose(r, time.Time{}).StopRisk("id3"); !strings.Contains(got, want) || want == "" && got != "" {
			t.Errorf("the risk is %q, want %q", got, want)
		}
	}
}

// The node may only have started without its disk mounted.
func TestNoHintReplacesACordonedNodeWhoseAddressIsTaken(t *testing.T) {
	r := healthy()
	r.Nodes[2].Reachable, r.Nodes[2].Node.CordonedUntilUs, r.Nodes[3].Node.Address = false, 1, r.Nodes[2].Node.Address
	if hints := strings.Join(Diagnose(r, time.Time{}).Hints(), "\n"); strings.Contains(hints, "replace") || !strings.Contains(hints, "uncordon n3") {
		t.Error(hints)
	}
}
