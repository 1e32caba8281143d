package health

import (
	"slices"
	"strings"
	"testing"
	"time"

	adminv1 "github.com/ringfort/ringfort/api/admin/v1"
)

func TestKindsOfPartition(t *testing.T) {
	// "12" means that n1 cannot connect to n2.
	for links, want := range map[string]string{
		"12 21":                   "n1 is disconnected from n2 (partial partition): cause",
		"13 31 23 32":             "n3 is disconnected from n1 and n2 (partial partition): cause",
		"12 21 13 31 14 41":       "n1 is cut off from n2, n3 and n4 (full partition): cause",
		"12 21 13 14":             "n1 is cut off from n2, n3 and n4 (full partition): cause",
		"13 31 14 41 23 32 24 42": "n3 and n4 are cut off from n1 and n2 (full partition): cause",
		"12 13 14":                "n1 cannot connect to n2, n3 and n4: cause (one-way)",
		"12 21 34":                "n1 is disconnected from n2 (partial partition): cause; n3 cannot connect to n4: cause (one-way)",
	} {
		r := healthy()
		for _, l := range strings.Fields(links) {
			from := r.Nodes[l[0]-'1']
			from.LinksUp, from.LinksDown = 1, append(from.LinksDown, &adminv1.PeerLink{NodeId: "id" + l[1:], Cause: "cause", RequestFailed: true})
		}
		var got []string
		for _, p := range Diagnose(r, time.Time{}).Problems {
			if p.Code == LinkDown {
				got = append(got, p.What)
			}
		}
		if strings.Join(got, "; ") != want {
			t.Errorf("%s: got %q, want %q", links, got, want)
		}
	}
}

func TestHintsProtectANodeThatARecoveryGaveUp(t *testing.T) {
	const keep = "keep the data directory"
	for name, tc := range map[string]struct {
		voters         []uint64
		reason         adminv1.LinkReason
		want, unwanted []string
	}{
		"before the recovery":  {[]uint64{1, 2, 3}, 0, []string{"kvctl local up", "may still serve"}, []string{keep}},
		"after it":             {[]uint64{1}, 0, []string{keep, "make sure that they are stopped"}, []string{"kvctl local up", "may still serve"}},
		"a member is down too": {[]uint64{1, 2, 4}, 0, []string{keep, "restart kvnode on n2", "may still serve"}, []string{"kvctl local up"}},
		"its address is taken": {[]uint64{1}, adminv1.LinkReason_LINK_REASON_OTHER_CLUSTER, []string{keep}, []string{"kvctl local up"}},
	} {
		r := healthy()
		setVoters(r, tc.voters...)
		for _, n := range r.Nodes[1:3] {
			n.Reachable, n.UnreachableReason = false, tc.reason
		}
		report := Diagnose(r, time.Time{})
		var hints string
		for _, p := range slices.Concat(report.Problems, report.Warnings) {
			hints += p.Hint + "\n"
		}
		for _, text := range slices.Concat(tc.want, tc.unwanted) {
			if want := slices.Contains(tc.want, text); strings.Contains(hints, text) != want {
				t.Errorf("%s: want %q: %t, in\n%s", name, text, want, hints)
			}
		}
	}
}

func TestRC7_HintsProtectANodeThatOnlySomeShardsGaveUp(t *testing.T) {
	away := Node{NodeRef: NodeRef{ID: "id1", Name: "n1"}}
	report := Report{Nodes: []Node{away}, Shards: []Shard{
		{ID: 2, MemberEpoch: recoveredEpoch + 1, Replicas: []Replica{{NodeID: "id3"}}},
		{ID: 3, MemberEpoch: 1, Replicas: []Replica{{NodeID: "id1"}, {NodeID: "id3"}}},
	}}
	for _, p := range slices.Concat(report.connectivity(away), report.unserved(report.away())) {
		if !strings.Contains(p.Hint, "keep the data directory") || strings.Contains(p.Hint, "local up") {
			t.Errorf("%s: %s", p.Code, p.Hint)
		}
	}
}

func TestLossyRepairsAreAdvisedOnlyForStoppedNodes(t *testing.T) {
	for name, tc := range map[string]struct {
		silent, refusing []int
		want             string
	}{
		"two stopped":      {nil, []int{1, 2}, "kvctl shard recover"},
		"all stopped":      {nil, []int{0, 1, 2}, "kvctl shard recreate"},
		"one may run":      {[]int{1}, []int{2}, "n2 may be running"},
		"all may run":      {[]int{0, 1, 2}, nil, "n1, n2 and n3 may be running"},
		"a bystander only": {[]int{3}, []int{1, 2}, "kvctl shard recover"},
	} {
		r := healthy()
		shard := r.Shards[0]
		shard.LeaderNode, shard.Ready = "", false
		for _, i := range slices.Concat(tc.silent, tc.refusing) {
			r.Nodes[i].Reachable, r.Nodes[i].Refused = false, slices.Contains(tc.refusing, i)
			shard.Replicas = slices.DeleteFunc(shard.Replicas, func(r *adminv1.ReplicaStatus) bool { return r.Replica == uint64(i+1) })
		}
		report := Diagnose(r, time.Time{})
		hints := strings.Join(report.Hints(), "\n")
		if !strings.Contains(hints, tc.want) || strings.Contains(hints, "kvctl shard") != strings.HasPrefix(tc.want, "kvctl") {
			t.Errorf("%s: want %q in %s", name, tc.want, hints)
		}
		if !slices.ContainsFunc(report.Warnings, func(p Problem) bool { return p.Code == MinorityView }) {
			t.Errorf("%s: the warnings are %v", name, report.Warnings)
		}
	}
}
