package cluster

import (
	"bytes"
	"encoding/json"
	"strings"
	"testing"

	adminv1 "github.com/ringfort/ringfort/api/admin/v1"
	kvv1 "github.com/ringfort/ringfort/api/kv/v1"
	"github.com/ringfort/ringfort/cluster/health"
	"github.com/ringfort/ringfort/cmd/kvctl/internal/admin"
	"github.com/ringfort/ringfort/cmd/kvctl/internal/output"
	"github.com/ringfort/ringfort/cmd/kvctl/internal/shared/tables"
	"github.com/ringfort/ringfort/tests/manual"
)

func statusFixture() *adminv1.ClusterStatusResponse {
	node := func(id, name string, reachable bool) *adminv1.NodeSummary {
		return &adminv1.NodeSummary{
			Node:      &kvv1.NodeInfo{Id: id, Name: name, Address: name + ":1"},
			Reachable: reachable, Alive: reachable, Version: "v1",
		}
	}
	replicas := []*kvv1.Replica{
		{Id: 1, NodeId: "aaaaaaaaaa", Role: kvv1.Role_ROLE_VOTER}, {Id: 2, NodeId: "bbbbbbbbbb", Role: kvv1.Role_ROLE_LEARNER},
	}
	record := func(shard uint64, from, to uint32) *kvv1.ShardRecord {
		return &kvv1.ShardRecord{Shard: shard, Arc: &kvv1.Arc{From: from, To: to}, Replicas: replicas}
	}
	return &adminv1.ClusterStatusResponse{
		ClusterId: "c1", MapEpoch: 7, ReplicationFactor: 1,
		Nodes: []*adminv1.NodeSummary{node("bbbbbbbbbb", "n10", false), node("aaaaaaaaaa", "n2", true)},
		Shards: []*adminv1.ShardSummary{
			{Record: record(1, 16384, 16385), LeaderNode: "cccccccccc", Ready: true, Term: 3},
			{Record: record(3, 8192, 16384), NoQuorumUs: 2_500_000},
			{
				Record: record(2, 0, 8192), LeaderNode: "aaaaaaaaaa", Ready: true,
				Replicas: []*adminv1.ReplicaStatus{{Replica: 1, NodeId: "aaaaaaaaaa", State: "Leader", Applied: 9}},
			},
		},
	}
}

func TestStatusSaysWhyTheClusterLastSplit(t *testing.T) {
	answer := statusFixture()
	answer.LastSplit = &adminv1.LastSplit{UnixUs: 1_799_400_000e6, Shard: 2,
		Reason: "the original shard served 31000 keys per second, and 3 shards should allow 1.3 times that"}
	for format, want := range map[string]string{
		"table": "\nlast split: shard 2 at 2027-01-08T09:20:00Z, because the original shard served 31000 keys",
		"json": `"last_split": {
    "time": "2027-01-08T09:20:00Z",
    "shard": 2,
    "reason": "the original shard served`,
	} {
		var out bytes.Buffer
		err := printStatus(&output.Printer{Stdout: &out, Format: format}, admin.Diagnose(answer))
		if err != nil || !strings.Contains(out.String(), want) {
			t.Errorf("%s: the error is %v, and the output should have %q:\n%s", format, err, want, &out)
		}
		if format == "table" {
			if err := manual.Check("sizing-last-split", out.String()); err != nil {
				t.Error(err)
			}
		}
	}
}

func TestStatusTable(t *testing.T) {
	var out bytes.Buffer
	p := &output.Printer{Stdout: &out, Format: "table"}
	answer := statusFixture()
	answer.Nodes[0].Refused = true
	if err := printStatus(p, admin.Diagnose(answer)); err != nil {
		t.Fatal(err)
	}
	want := `cluster c1: n10 is not reachable; shard 3 has no serving leader
hint: restart kvnode on the unreachable node, or check its log and the network; for a local cluster, run kvctl local up
hint: a shard needs a majority of its replicas: bring back n10, unless an election is in progress, which takes a second or two; if their data is permanently lost, save the surviving data with kvctl export --level any --partial, then run kvctl shard recover for the shards without quorum; the most recent writes may be lost (docs/operate/repair.md)
warning: this is only the view of n2, because no other node could be reached
hint: if the other nodes are running, they may still serve; run kvctl cluster status from a machine that reaches them
map epoch 7, replication factor 1

NODE  ID        ADDRESS  STATE      REPLICAS  LEADERS  VERSION  NOTE
n2    aaaaaaaa  n2:1     reachable  0         0        v1
n10   bbbbbbbb  n10:1    down       0         0        v1

SHARD       SLOTS       LEADER    TERM  APPLIED  REPLICAS          STATE
2           0-8191      n2        0     0        n2 n10 (learner)  ready
3           8192-16383  -         0     0        n2 n10 (learner)  no quorum for 2.5 s, 1 replica missing
1 (system)  -           cccccccc  3     0        n2 n10 (learner)  ready, 1 replica missing
`
	var trimmed []string
	for line := range strings.Lines(out.String()) {
		trimmed = append(trimmed, strings.TrimRight(line, " \n")+"\n")
	}
	if got := strings.Join(trimmed, ""); got != want {
		t.Errorf("got\n%s\nwant\n%s", got, want)
	}
}

func TestStatusJSON(t *testing.T) {
	var out bytes.Buffer
	p := &output.Printer{Stdout: &out, Format: "json"}
	if err := printStatus(p, admin.Diagnose(statusFixture())); err != nil {
		t.Fatal(err)
	}
	var got struct {
		Healthy bool
		Nodes   []map[string]any
		Shards  []struct {
			ID     int
			Leader map[string]any
		}
		Leaders []struct {
			Shard             int
			Name, ID, Address string
		}
	}
	if err := json.Unmarshal(out.Bytes(), &got); err != nil {
		t.Fatal(err)
	}
	if got.Healthy || len(got.Nodes) != 2 || len(got.Shards) != 3 || len(got.Leaders) != 2 {
		t.Fatalf("%s", out.String())
	}
	if l := got.Leaders[1]; l.Shard != 2 || l.Name != "n2" || l.ID != "aaaaaaaaaa" || l.Address != "n2:1" {
		t.Errorf("leader of shard 2: %+v", l)
	}
	if got.Shards[1].Leader != nil {
		t.Errorf("shard 3 has the leader %v", got.Shards[1].Leader)
	}
	// Empty lists are lists: scripts walk over them.
	out.Reset()
	if err := printStatus(p, admin.Diagnose(&adminv1.ClusterStatusResponse{})); err != nil {
		t.Fatal(err)
	}
	for _, want := range []string{`"nodes": []`, `"shards": []`, `"leaders": []`, `"healthy": false`} {
		if !strings.Contains(out.String(), want) {
			t.Errorf("%s is not in %s", want, out.String())
		}
	}
}

// What a node or replica says is wrong shows, as one line with what to do, and makes
// the cluster unhealthy; what holds for a whole node is said once.
func TestStatusShowsTrouble(t *testing.T) {
	free := func(n uint64) *uint64 { return &n }
	healthy := func() *adminv1.ClusterStatusResponse {
		s := statusFixture()
		s.Nodes[0].Reachable = true
		for _, shard := range s.GetShards() {
			shard.LeaderNode, shard.Ready, shard.NoQuorumUs = "aaaaaaaaaa", true, 0
		}
		for _, n := range s.GetNodes() {
			n.Disk = &adminv1.DiskUsage{SpaceLevel: "ok", FreeBytes: free(80 << 30), TotalBytes: 100 << 30, LowBytes: 4 << 30, Dir: "/data/store"}
		}
		return s
	}
	replica := func(s *adminv1.ClusterStatusResponse) *adminv1.ReplicaStatus { return s.Shards[2].Replicas[0] }
	for name, c := range map[string]struct {
		spoil      func(*adminv1.ClusterStatusResponse)
		what, hint []string
	}{
		"nothing":                   {func(*adminv1.ClusterStatusResponse) {}, nil, nil},
		"a node that does not say":  {func(s *adminv1.ClusterStatusResponse) { s.Nodes[1].Disk = nil }, nil, nil},
		"a disk that does not tell": {func(s *adminv1.ClusterStatusResponse) { s.Nodes[1].Disk = &adminv1.DiskUsage{SpaceLevel: "ok"} }, nil, nil},
		"low space": {
			func(s *adminv1.ClusterStatusResponse) {
				s.Nodes[1].Disk.SpaceLevel, s.Nodes[1].Disk.FreeBytes = "low", free(12<<20)
			},
			[]string{"n2 is low on disk space (12 MiB free): the shards that it leads reject puts"},
			[]string{"free up space on n2, in the file system of /data/store"},
		},
		"critical": {
			func(s *adminv1.ClusterStatusResponse) {
				s.Nodes[1].Disk.SpaceLevel, s.Nodes[1].Disk.FreeBytes = "critical", free(0)
			},
			[]string{"n2 is almost out of disk space (0 B free): the shards that it leads reject all writes except a few deletes"},
			[]string{"free up space on n2, in the file system of /data/store"},
		},
		"a disk that hangs": {
			func(s *adminv1.ClusterStatusResponse) {
				s.Nodes[1].Disk.Hangs = true
				replica(s).Problem = "stepped down: the node's disk hangs in a sync of the log"
			},
			[]string{"the disk of n2 is stalled: its replicas have stepped down"}, []string{"check the disk of n2"},
		},
		"a replica that stepped down": {
			func(s *adminv1.ClusterStatusResponse) {
				replica(s).Problem = "stepped down: the disk hangs in applying committed entries"
			},
			[]string{"shard 2's replica on n2: stepped down: the disk hangs"}, []string{"kvctl cluster nodes shows the disks"},
		},
		"quarantined, twice": {
			func(s *adminv1.ClusterStatusResponse) {
				replica(s).State, replica(s).Problem = "quarantined", "its log\nis short"
				s.Shards[0].Replicas = []*adminv1.ReplicaStatus{{Replica: 2, NodeId: "bbbbbbbbbb", State: "quarantined"}}
			},
			[]string{"shard 2's replica on n2 is quarantined", "shard 1's replica on n10 is quarantined"},
			[]string{"kvctl cluster shards shows why"},
		},
	} {
		answer := healthy()
		c.spoil(answer)
		s := admin.Diagnose(answer)
		if s.Healthy != (c.what == nil) || len(s.Problems) != len(c.what) || len(s.Hints()) != len(c.hint) {
			t.Errorf("%s: healthy %t, problems %+v", name, s.Healthy, s.Problems)
			continue
		}
		var out bytes.Buffer
		p := &output.Printer{Stdout: &out, Format: "table"}
		if err := printStatus(p, s); err != nil {
			t.Fatal(err)
		}
		head, _, _ := strings.Cut(out.String(), "\n")
		if want := "cluster c1: healthy"; c.what == nil && head != want {
			t.Errorf("%s: %q; want %q", name, head, want)
		}
		for _, want := range c.what {
			if !strings.Contains(head, want) {
				t.Errorf("%s: %q is not in %q", name, want, head)
			}
		}
		for _, want := range c.hint {
			if !strings.Contains(out.String(), "\nhint: "+want) {
				t.Errorf("%s: no hint %q in\n%s", name, want, out.String())
			}
		}
	}
}

// Why a node cannot be reached, or reaches no other, decides what to do about it.
func TestStatusNamesTheCause(t *testing.T) {
	const expired, authority = "x509: certificate has expired", "x509: certificate signed by unknown authority"
	for name, c := range map[string]struct {
		spoil            func(*adminv1.ClusterStatusResponse)
		what, hint, note string
	}{
		"expired": {
			func(s *adminv1.ClusterStatusResponse) {
				n := s.Nodes[0]
				n.Reachable, n.Note, n.Unreachable, n.UnreachableReason = false, "does not answer", expired, adminv1.LinkReason_LINK_REASON_EXPIRED
			},
			"n10 is not reachable", "install a valid certificate on n10", "does not answer: " + expired,
		},
		"another cluster": {
			func(s *adminv1.ClusterStatusResponse) {
				n := s.Nodes[0]
				n.Reachable, n.Unreachable, n.UnreachableReason = false, "its address is …", adminv1.LinkReason_LINK_REASON_OTHER_CLUSTER
			},
			"n10 is not reachable, and a node from outside this cluster has its address", "a different node now uses the address of n10", "does not answer: its address is …",
		},
		"it dials nobody": {
			func(s *adminv1.ClusterStatusResponse) {
				s.Nodes[0].LinksDown = []*adminv1.PeerLink{
					{NodeId: "aaaaaaaaaa", Cause: authority, Reason: adminv1.LinkReason_LINK_REASON_UNKNOWN_AUTHORITY},
				}
			},
			"n10 cannot connect to n2: " + authority + " (one-way)",
			"the CA file of n10 (--tls-ca, or ca.crt with --certs) must contain the CA that signed the certificate of n2; during a CA rotation it needs both the old and the new CA; " +
				"do not restart other nodes until n10 can connect to the others", "",
		},
		"it has just started": {
			func(s *adminv1.ClusterStatusResponse) {
				s.Nodes[0].LinksDown = []*adminv1.PeerLink{{NodeId: "aaaaaaaaaa"}}
			},
			"n10 has not connected to n2 yet", "do not restart other nodes until", "",
		},
		"one of its connections is away": {
			func(s *adminv1.ClusterStatusResponse) {
				s.Nodes[0].LinksUp = 1
				s.Nodes[0].LinksDown = []*adminv1.PeerLink{{NodeId: "aaaaaaaaaa", Cause: "EOF", DownUs: 1000}}
			}, "healthy", "", "",
		},
		"for long": {
			func(s *adminv1.ClusterStatusResponse) {
				s.Nodes[0].LinksUp = 1
				s.Nodes[0].LinksDown = []*adminv1.PeerLink{{NodeId: "aaaaaaaaaa", Cause: "EOF", DownUs: 9e6}}
			}, "n10 cannot connect to n2: EOF (one-way)", "check the network and firewall between n10 and n2", "",
		},
	} {
		answer := statusFixture()
		answer.Nodes[0].Reachable = true
		for _, shard := range answer.GetShards() {
			shard.LeaderNode, shard.Ready, shard.NoQuorumUs = "aaaaaaaaaa", true, 0
		}
		c.spoil(answer)
		var out bytes.Buffer
		p := &output.Printer{Stdout: &out, Format: "table"}
		if err := printStatus(p, admin.Diagnose(answer)); err != nil {
			t.Fatal(err)
		}
		if head, _, _ := strings.Cut(out.String(), "\n"); head != "cluster c1: "+c.what {
			t.Errorf("%s: %q; want %q", name, head, c.what)
		}
		if strings.Contains(out.String(), "hint: ") != (c.hint != "") || !strings.Contains(out.String(), c.hint) || !strings.Contains(out.String(), c.note) {
			t.Errorf("%s: want %q and %q in\n%s", name, c.hint, c.note, out.String())
		}
	}
}

// Two nodes of one name are told apart wherever one of them is named.
func TestNamesThatOccurTwiceComeWithIDs(t *testing.T) {
	answer := statusFixture()
	answer.Nodes[0].Node.Name = "n2"
	var out bytes.Buffer
	p := &output.Printer{Stdout: &out, Format: "table"}
	if err := printStatus(p, admin.Diagnose(answer)); err != nil {
		t.Fatal(err)
	}
	for _, want := range []string{": n2 (bbbbbbbb) is not reachable", "bring back n2 (bbbbbbbb)", "  n2 (aaaaaaaa)  ", "n2 (aaaaaaaa) n2 (bbbbbbbb) (learner)"} {
		if !strings.Contains(out.String(), want) {
			t.Errorf("%q is not in\n%s", want, out.String())
		}
	}
}

func TestLocksAreListedOnlyWhileThereAreSome(t *testing.T) {
	for name, print := range map[string]func(*output.Printer, *health.Report) error{"status": printStatus, "shards": tables.PrintShards} {
		printed := func(shards ...health.Shard) string {
			var out bytes.Buffer
			if err := print(&output.Printer{Stdout: &out}, &health.Report{Shards: shards}); err != nil {
				t.Fatal(err)
			}
			return strings.Join(strings.Fields(out.String()), " ")
		}
		without := printed(health.Shard{ID: 2}, health.Shard{ID: 3}, health.Shard{ID: 4})
		with := printed(health.Shard{ID: 2, Locks: &health.Locks{Transactions: 1}},
			health.Shard{ID: 3, Locks: &health.Locks{Keys: 7, OldestAge: 1.5, WaitsFor: 2}}, health.Shard{ID: 4})
		if want := without + " SHARD OPEN TRANSACTIONS LOCKED KEYS OLDEST LOCK WAITS FOR 2 1 0 - - 3 0 7 1.500 s shard 2"; with != want {
			t.Errorf("%s:\ngot  %s\nwant %s", name, with, want)
		}
	}
}
