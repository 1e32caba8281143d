package traffic

import (
	"fmt"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	adminv1 "github.com/ringfort/ringfort/api/admin/v1"
)

// reportOf is the local report of a node that has served a load.
func reportOf(t *testing.T, rate int, keys numbered) (report *adminv1.TrafficResponse) {
	synctest.Test(t, func(t *testing.T) {
		n := startNode(t, 1)
		n.read(window, rate, keys)
		report = n.Traffic(nil, MaxLimit)
	})
	return report
}

func TestMergeAddsUpTheReadsOfReplicas(t *testing.T) {
	r := MergeTraffic([]*adminv1.TrafficResponse{reportOf(t, 100, every(2)), reportOf(t, 300, every(2))}, 0)
	wantOnlyHot(t, r, "hot", 200)
	if len(r.Nodes) != 2 || len(r.Shards) != 1 || r.Shards[0].Rate.Reads != 400 {
		t.Errorf("nodes %v and shards %v, want two nodes and one shard with 400 reads/s", r.Nodes, r.Shards)
	}
}

func TestMergeDropsKeysThatAreOnlyHotLocally(t *testing.T) {
	var reports []*adminv1.TrafficResponse
	for node := range 10 {
		reports = append(reports, reportOf(t, 100, func(i int) string { return fmt.Sprint(node, "/", i%2) }))
	}
	if r := MergeTraffic(reports, 0); len(reports[0].Keys) != 2 || len(r.Keys)+len(r.Slots) > 0 {
		t.Errorf("%v are hot on a node, and %v and %v in the cluster", reports[0].Keys, r.Keys, r.Slots)
	}
}

// ofNode names the node of a history, as Replicator.Local does.
func ofNode(id string, h *adminv1.HistoryResponse) *adminv1.HistoryResponse {
	h.Run = &adminv1.HistoryRun{NodeId: id}
	return h
}

func TestMergeHistoryMergesHistograms(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		old := startNode(t, 1)
		sleep(time.Minute)
		young := startNode(t, 2)
		old.write(980, 100*time.Microsecond)
		young.write(20, 100*time.Millisecond)
		sleep(5 * time.Second)
		h := mergeHistory([]*adminv1.HistoryResponse{ofNode("young", young.History(0)), ofNode("old", old.History(0))}, nil, nil, 0)
		if len(h.Points) != 13 {
			t.Fatalf("%d points, want the 13 of the older node", len(h.Points))
		}
		p := h.Points[12]
		if l := p.WriteLatency; p.Rate.Writes != 200 || l.P50Us > 100 || l.P99Us < 51_200 || l.Buckets != nil || p.ReadLatency != nil {
			t.Errorf("the last point is %v", p)
		}
		if len(h.Heat) != 1 || h.Heat[0].Rates[12182/128] != 200 {
			t.Errorf("the heat is %v, want 200 keys/s in the first five seconds of the minute", h.Heat)
		}
	})
}

func TestMergeHistoryToleratesDifferentClocks(t *testing.T) {
	const step = pointSeconds * 1e6
	endingAt := func(last uint64) *adminv1.HistoryResponse {
		h := new(adminv1.HistoryResponse)
		for at := last - 2; at <= last; at++ {
			h.Points = append(h.Points, &adminv1.HistoryPoint{UnixUs: at * step, Rate: &adminv1.Rate{Reads: 1}, DataBytes: 1})
		}
		return h
	}
	for _, tc := range []struct {
		name              string
		other             *adminv1.HistoryResponse
		last, reads, data uint64
	}{
		{"in step", endingAt(100), 100, 2, 2},
		{"a moment behind", endingAt(99), 99, 2, 2},
		{"a moment ahead", endingAt(101), 100, 2, 2},
		{"far behind", endingAt(10), 100, 1, 2},
		{"just started", new(adminv1.HistoryResponse), 100, 1, 1},
	} {
		points := mergeHistory([]*adminv1.HistoryResponse{ofNode("a", endingAt(100)), ofNode("b", tc.other)}, nil, nil, 0).Points
		p := points[len(points)-1]
		if got := []uint64{p.UnixUs / step, uint64(p.Rate.Reads), p.DataBytes}; !slices.Equal(got, []uint64{tc.last, tc.reads, tc.data}) {
			t.Errorf("%s: the last point is %v", tc.name, p)
		}
	}
	if h := mergeHistory([]*adminv1.HistoryResponse{{}}, nil, nil, 0); len(h.Points) != 0 {
		t.Errorf("a node that has just started has the points %v", h.Points)
	}
}
