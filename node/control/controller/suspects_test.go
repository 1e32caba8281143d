package controller

import (
	"fmt"
	"testing"

	adminv1 "github.com/ringfort/ringfort/api/admin/v1"
	"github.com/ringfort/ringfort/shardmap"
)

func TestL7_ASuspectIsStoppedOnlyIfTheOthersAreAQuorum(t *testing.T) {
	// One letter per replica: sound, suspect (x), down, quarantined, on a cordoned node, or a learner.
	for replicas, want := range map[string]int{"ssx": 1, "sss": 0, "sdx": 0, "sqx": 0, "scx": 0, "slx": 0, "sssxx": 2, "ssdxx": 0, "sssdx": 1} {
		s := &adminv1.ShardSummary{Ready: true, Divergence: &adminv1.Verification{Different: true}}
		var rec shardmap.Record
		cordoned := make(map[shardmap.NodeID]bool)
		for i, kind := range replicas {
			r := shardmap.Replica{ID: shardmap.ReplicaID(i + 1), Node: shardmap.NodeID(fmt.Sprint(i)), Role: shardmap.Voter}
			status := &adminv1.ReplicaStatus{Replica: uint64(r.ID)}
			switch kind {
			case 'x':
				s.Divergence.SuspectReplicas = append(s.Divergence.SuspectReplicas, uint64(r.ID))
			case 'd':
				status.Replica = 0
			case 'q':
				status.State = StateQuarantined
			case 'c':
				cordoned[r.Node] = true
			case 'l':
				r.Role = shardmap.Learner
			}
			rec.Replicas = append(rec.Replicas, r)
			s.Replicas = append(s.Replicas, status)
		}
		if got := stoppableSuspects(s, rec, func(id shardmap.NodeID) bool { return cordoned[id] }); len(got) != want {
			t.Errorf("%s: would stop %v, want %d replicas", replicas, got, want)
		}
	}
}
