package inspect

import (
	"context"
	"errors"
	"regexp"
	"strings"
	"testing"
	"testing/synctest"

	adminv1 "github.com/ringfort/ringfort/api/admin/v1"
	kvv1 "github.com/ringfort/ringfort/api/kv/v1"
	"github.com/ringfort/ringfort/cmd/kvctl/internal/admin"
	"github.com/ringfort/ringfort/cmd/kvctl/internal/cmdtest"
	"github.com/ringfort/ringfort/cmd/kvctl/internal/exit"
	"github.com/ringfort/ringfort/cmd/kvctl/internal/output"
	"github.com/ringfort/ringfort/shardmap"
)

// busyNode is the member of a cluster with two shards that returns fixed traffic. Without any it lacks
// the RPC.
type busyNode struct {
	cmdtest.Member
	traffic *adminv1.TrafficResponse
}

func (busyNode) ClusterStatus(context.Context, *adminv1.ClusterStatusRequest) (*adminv1.ClusterStatusResponse, error) {
	shard := func(id uint64, from, to uint32) *adminv1.ShardSummary {
		replicas := []*kvv1.Replica{{Id: 1, NodeId: "id1", Role: kvv1.Role_ROLE_VOTER}}
		return &adminv1.ShardSummary{Record: &kvv1.ShardRecord{Shard: id, Arc: &kvv1.Arc{From: from, To: to}, Replicas: replicas}, LeaderNode: "id1", Ready: true}
	}
	return &adminv1.ClusterStatusResponse{
		ClusterId: "c",
		Nodes:     []*adminv1.NodeSummary{{Node: &kvv1.NodeInfo{Id: "id1", Name: "n1", Zone: "west"}, Reachable: true}},
		Shards:    []*adminv1.ShardSummary{shard(2, 0, 100), shard(3, 100, shardmap.Slots)},
	}, nil
}

func (busyNode) ShardLoads(context.Context, *adminv1.ShardLoadsRequest) (*adminv1.ShardLoadsResponse, error) {
	return &adminv1.ShardLoadsResponse{Shards: []*adminv1.ShardLoad{{Shard: 3, DataBytes: 2048, FromLeader: true}}}, nil
}

func (n busyNode) Traffic(context.Context, *adminv1.TrafficRequest) (*adminv1.TrafficResponse, error) {
	return n.traffic, nil
}

// storedCart is the key cart of database 7.
const storedCart = "~Kq7xZ4vW-db07alYG:cart"

func trafficOn(keys ...string) *adminv1.TrafficResponse {
	rate := &adminv1.Rate{Reads: 1200.44, Writes: 2.5}
	r := &adminv1.TrafficResponse{
		WindowUs: 10e6, Shards: []*adminv1.ShardTraffic{{Shard: 3, Rate: rate}}, Nodes: []*adminv1.NodeTraffic{{NodeId: "id1", Rate: rate}},
	}
	for _, key := range keys {
		r.Keys = append(r.Keys, &adminv1.HotKey{Key: []byte(key), Slot: 777, Shard: 3, Rate: rate})
	}
	return r
}

func TestTopAndLocate(t *testing.T) {
	partial := trafficOn()
	partial.Missing = []*adminv1.MissingNode{{Name: "n2", Reason: "refused"}}
	odd := trafficOn("\x1b[2J\xff", "a\tb\n\u009b\u202e", "", strings.Repeat("k", 4096))
	for _, tc := range []struct {
		traffic *adminv1.TrafficResponse
		args    string
		code    int
		want    []string
	}{
		{trafficOn(), "top", exit.OK, []string{"No key or slot stands out.", "WRITES/S 3 n1 2.0 KiB 1,200 2.5 2 n1 - 0 0", "n1 1,200 2.5"}},
		{trafficOn(), "top --limit 1", exit.OK, []string{"2.5 (1 more)"}},
		{trafficOn(), "top -o json", exit.OK, []string{`"complete": true`, `"keys": []`, `"data_bytes": 2048`, `"reads_per_second": 1200.4,`}},
		{trafficOn(), "top --limit 0", exit.Usage, []string{"between 1 and 200"}},
		{trafficOn(), "top --hex --base64", exit.Usage, []string{"cannot be combined"}},
		{partial, "top", exit.Unavailable, []string{"1,200 reads/s", "n2 are not included: refused"}},
		{partial, "top -o json", exit.Unavailable, []string{`"complete": false`, `"reason": "refused"`}},
		{odd, "top", exit.OK, []string{`"\x1b[2J\xff" 777 3 1,200 2.5`, `"a\tb\n\u009b\u202e"`, "(not readable by you) 777", "kkk... 777"}},
		{odd, "top -o json", exit.OK, []string{`"key_base64": "G1sySv8="`, `"key": null`}},
		{trafficOn(storedCart), "top", exit.OK, []string{"WRITES/S cart (database 7) 777"}},
		{trafficOn(storedCart), "top -o json", exit.OK, []string{`"key": "cart"`, `"database": 7`}},
		{nil, "locate foo", exit.OK, []string{"ZONES 12182 3 n1 n1", "west"}},
		{nil, "locate foo -o json", exit.OK, []string{`"node": "n1"`, `"zone": "west"`}},
	} {
		code, out := kvctl.RunAgainst(t, cmdtest.ServeAdmin(t, busyNode{cmdtest.Member{Cluster: "c"}, tc.traffic}), strings.Fields(tc.args)...)
		if code != tc.code || strings.Contains(out, "\x1b") {
			t.Errorf("%s: exit code %d, want %d and no escape sequences:\n%q", tc.args, code, tc.code, out)
		}
		for _, want := range tc.want {
			if !strings.Contains(strings.Join(strings.Fields(out), " "), want) {
				t.Errorf("%s: the output lacks %q:\n%s", tc.args, want, out)
			}
		}
	}
}

func TestTopRefreshesWithinTheTerminal(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ctx, cancel := context.WithCancel(t.Context())
		defer cancel()
		answer, _ := busyNode{}.ClusterStatus(ctx, nil)
		report := func(name string) *topReport {
			return newTopReport(admin.Diagnose(answer), trafficOn(strings.Fields(strings.Repeat(name+" ", 30))...), output.Coding{})
		}
		asked := 0
		ask := func() (*topReport, error) {
			switch asked++; asked {
			case 1:
				return nil, errors.New("down\x1b[0m")
			case 3:
				cancel()
			}
			return report("second"), nil
		}
		var screen strings.Builder
		if err := refreshTop(ctx, &screen, func() int { return 20 }, report("first"), 30, ask); err != nil {
			t.Fatal(err)
		}
		frames := strings.Split(screen.String(), cursorHome)[1:]
		if len(frames) != 3 {
			t.Fatalf("%d frames, want 3", len(frames))
		}
		for i, want := range []string{`reads/s(?s).*first.*NODE`, `out of date.*down\\x1b(?s).*first.*NODE`, `reads/s(?s).*second.*NODE`} {
			frame := frames[i]
			if !regexp.MustCompile(want).MatchString(frame) || strings.Contains(frame, "warning") != (i == 1) {
				t.Errorf("frame %d does not match %q:\n%q", i, want, frame)
			}
			if strings.Count(frame, "\n") != 19 || !strings.HasSuffix(frame, wrapOn) {
				t.Errorf("frame %d does not fill 19 lines and restore the terminal:\n%q", i, frame)
			}
		}
	})
}
