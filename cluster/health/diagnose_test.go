package health

import (
	"fmt"
	"maps"
	"os"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"google.golang.org/protobuf/proto"

	adminv1 "github.com/ringfort/ringfort/api/admin/v1"
	kvv1 "github.com/ringfort/ringfort/api/kv/v1"
)

type response = adminv1.ClusterStatusResponse

// healthy returns four nodes in zones a, b, c and a, with shard 2 on the first three.
func healthy() *response {
	r := &response{ClusterId: "c", ReplicationFactor: 3, Shards: []*adminv1.ShardSummary{
		{Record: &kvv1.ShardRecord{Shard: 2}, LeaderNode: "id1", Ready: true},
	}}
	for i, zone := range []string{"a", "b", "c", "a"} {
		name := fmt.Sprint("n", i+1)
		r.Nodes = append(r.Nodes, &adminv1.NodeSummary{
			Node:      &kvv1.NodeInfo{Id: fmt.Sprint("id", i+1), Name: name, Address: name + ":1", Zone: zone},
			Reachable: true, Phase: phaseServing, SharedSettings: map[string]string{"balance": "on"},
		})
	}
	setVoters(r, 1, 2, 3)
	return r
}

func setVoters(r *response, nodes ...uint64) {
	s := r.Shards[0]
	s.Record.Replicas, s.Replicas = nil, nil
	for _, n := range nodes {
		id := fmt.Sprint("id", n)
		s.Record.Replicas = append(s.Record.Replicas, &kvv1.Replica{Id: n, NodeId: id, Role: kvv1.Role_ROLE_VOTER})
		s.Replicas = append(s.Replicas, &adminv1.ReplicaStatus{Replica: n, NodeId: id, State: "follower"})
	}
}

// lock adds shard 3, whose replicas have applied index 10 and have a lock that waits for shard 2.
func lock(r *response, age time.Duration) *adminv1.ShardSummary {
	s := proto.CloneOf(r.Shards[0])
	s.Record.Shard, s.Record.Arc = 3, &kvv1.Arc{From: 1}
	for _, replica := range s.Replicas {
		replica.Applied = 10
		replica.Locks = &adminv1.LockStatus{LockedKeys: 1, Oldest: &adminv1.OldestLock{AgeUs: uint64(age.Microseconds()), HomeShard: 2}}
	}
	r.Shards = append(r.Shards, s)
	return s
}

func TestDiagnose(t *testing.T) {
	certificate := func(c *adminv1.Certificate) func(*response) {
		return func(r *response) { r.Nodes[0].Certificate = c }
	}
	for name, tc := range map[string]struct {
		change func(*response)
		want   string // severity, code, nodes and shards of each problem
		text   string // part of a message or hint
	}{
		"healthy":            {func(*response) {}, "", ""},
		"move within a zone": {func(r *response) { setVoters(r, 1, 2, 3, 4) }, "", ""},
		"factor raised":      {func(r *response) { r.ReplicationFactor = 5 }, "error shard_under_replicated [] [2]", "needs 5 running nodes, and the cluster has 4"},
		"learner": {func(r *response) {
			setVoters(r, 1, 2, 3, 4)
			r.ReplicationFactor, r.Shards[0].Record.Replicas[3].Role = 4, kvv1.Role_ROLE_LEARNER
		}, "error shard_under_replicated [] [2]", "kvctl cluster plan"},
		"lost shard": {func(r *response) {
			setVoters(r, 7, 8, 9)
			r.Shards[0].LeaderNode, r.Shards[0].Replicas = "", nil
		}, "error shard_unavailable [] [2]; error shard_lost [] [2]", "--partial, then run kvctl shard recreate 2; --from "},
		"shard being created": {func(r *response) { r.Shards[0].LeaderNode, r.Shards[0].Replicas = "", nil }, "error shard_unavailable [] [2]", ""},
		"young lock":          {func(r *response) { lock(r, 4*time.Second) }, "", ""},
		"old lock": {func(r *response) { lock(r, time.Minute) },
			"error locks_stuck [] [3]", "shard 3 has keys locked for 60 s by a transaction that waits for shard 2"},
		"old lock whose home has no leader": {func(r *response) {
			lock(r, time.Minute)
			r.Shards[0].Ready = false
		}, "error shard_unavailable [] [2]; error locks_stuck [] [3]", "restore the quorum of shard 2"},
		"old lock in a shard without a leader": {func(r *response) { lock(r, time.Minute).Ready = false }, "error shard_unavailable [] [3]", ""},
		"old lock that a restarted replica has just loaded": {func(r *response) {
			lock(r, time.Minute).Replicas[0].Locks.Oldest.AgeUs = 1
		}, "error locks_stuck [] [3]", "60 s"},
		"old lock only on lagging replicas": {func(r *response) {
			current := lock(r, time.Minute).Replicas[1]
			current.Applied, current.Locks = 11, nil
		}, "", ""},
		"suspect replica": {func(r *response) {
			r.Shards[0].Divergence = &adminv1.Verification{Different: true, SuspectNodes: []string{"id3"}}
		}, "error replicas_differ [id3] [2]", "kvctl shard rebuild 2 --node n3"},
		"no majority agrees": {func(r *response) {
			r.Shards[0].Divergence = &adminv1.Verification{Different: true}
		}, "error replicas_differ [] [2]", "kvctl cluster verify --shard 2"},
		"diverged member": {func(r *response) {
			r.Shards[0].Replicas[1].State, r.Shards[0].Replicas[1].Diverged = StateQuarantined, true
		}, "error replica_diverged [id2] [2]", "kvctl shard rebuild 2 --node n2"},
		"diverged former member with an ambiguous name": {func(r *response) {
			r.Nodes[3].Node.Name = "n1"
			r.Shards[0].Replicas = append(r.Shards[0].Replicas, &adminv1.ReplicaStatus{NodeId: "id4", State: StateQuarantined, Diverged: true})
		}, "error replica_diverged [id4] [2]", "kvctl shard rebuild 2 --node id4"},
		"factor 1":      {func(r *response) { r.ReplicationFactor = 1; setVoters(r, 1) }, "warning single_copy [] []", "kvctl cluster replication-factor 3"},
		"single node":   {func(r *response) { r.ReplicationFactor, r.Nodes = 1, r.Nodes[:1]; setVoters(r, 1) }, "", ""},
		"zone majority": {func(r *response) { setVoters(r, 1, 2, 4) }, "warning zone_quorum [id1 id4] [2]", "losing zone a would leave shard 2"},
		"some zones":    {func(r *response) { r.Nodes[0].Node.Zone, r.Nodes[1].Node.Zone = "", "" }, "warning zone_missing [id1 id2] []", "not on n1, n2"},
		"settings":      {func(r *response) { r.Nodes[1].SharedSettings["balance"] = "off" }, "warning settings_differ [id1 id2 id3 id4] []", "(n2: off; n1, n3, n4: on)"},
		"slow node":     {func(r *response) { r.Nodes[1].Pace = &adminv1.NodePace{SlowCause: "cpu"} }, "warning node_slow [id2] []", "n2 because its CPU"},
		"no settings":   {func(r *response) { r.Nodes[1].SharedSettings = nil }, "", ""},
		"removed node":  {func(r *response) { r.Nodes[3].Phase, r.Nodes[3].SharedSettings["balance"] = phaseRemoved, "off" }, "", ""},
		"CA expires":    {certificate(&adminv1.Certificate{Renew: true, ExpiringCa: "CN=x"}), "warning certificate_expiring [id1] []", "--new-ca"},
		"expired":       {certificate(&adminv1.Certificate{Renew: true, Problem: "expired"}), "error certificate_invalid [id1] []", "expired"},
	} {
		r := healthy()
		tc.change(r)
		report := Diagnose(r, time.Time{})
		var found, text []string
		for _, p := range slices.Concat(report.Problems, report.Warnings) {
			found, text = append(found, fmt.Sprintf("%s %s %v %v", p.Severity, p.Code, p.Nodes, p.Shards)), append(text, p.What, p.Hint)
		}
		if got := strings.Join(found, "; "); got != tc.want || !strings.Contains(strings.Join(text, "\n"), tc.text) {
			t.Errorf("%s: got %q with %q, want %q with %q", name, got, text, tc.want, tc.text)
		}
		if want := !strings.HasPrefix(tc.want, "error"); report.Healthy != want || (len(report.Problems) == 0) != want {
			t.Errorf("%s: healthy is %t with problems %v", name, report.Healthy, report.Problems)
		}
	}
}

func TestEveryCodeIsDocumentedUnderItsSeverity(t *testing.T) {
	matches := func(path, pattern string) [][]string {
		text, err := os.ReadFile(path)
		if err != nil {
			t.Fatal(err)
		}
		return regexp.MustCompile(pattern).FindAllStringSubmatch(string(text), -1)
	}
	declared, documented := map[Code]Severity{}, map[Code]Severity{}
	for _, m := range matches("codes.go", `Code += "(\w+)"`) {
		declared[Code(m[1])] = Code(m[1]).Severity()
	}
	var section Severity
	for _, m := range matches("../../docs/troubleshooting.md", "(?m)^## (Error|Warning)s$|^### `(.+)`$") {
		if m[1] != "" {
			section = Severity(strings.ToLower(m[1]))
		} else {
			documented[Code(m[2])] = section
		}
	}
	if len(declared) == 0 || !maps.Equal(declared, documented) {
		t.Errorf("declared: %v\ndocumented: %v", declared, documented)
	}
}
