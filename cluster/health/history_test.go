package health

import (
	"testing"
	"time"

	"google.golang.org/protobuf/proto"

	adminv1 "github.com/ringfort/ringfort/api/admin/v1"
)

func TestTheHistoryIsThatOfTheBestReplicaOfTheWorstShard(t *testing.T) {
	const minute = uint64(time.Minute / time.Microsecond)
	r := healthy()
	if h := Diagnose(r, time.Time{}).History; h != nil {
		t.Errorf("nodes that report none have the history %s", h)
	}
	r.Shards = append(r.Shards, proto.CloneOf(r.Shards[0]))
	for i, reaches := range [][]uint64{{1, 1440, 0}, {5, 192, 30}} {
		for j, replica := range r.Shards[i].Replicas {
			replica.HistoryUs, replica.CaughtUp = proto.Uint64(reaches[j]*minute), proto.Bool(true)
		}
	}
	for _, n := range r.Nodes {
		n.History = &adminv1.HistoryStatus{KeepUs: 1440 * minute, Bytes: 1 << 30}
	}
	want := func(text string) {
		t.Helper()
		if got := Diagnose(r, time.Time{}).History.String(); got != text {
			t.Errorf("got %q, want %q", got, text)
		}
	}
	want("covers the last 3h12m of 24h, 4.0 GiB in total")
	r.Shards[1].Replicas[1].CaughtUp = proto.Bool(false)
	want("covers the last 30m of 24h, 4.0 GiB in total")
	r.Shards[0].Replicas, r.Nodes[1].History.LimitedBy = nil, "disk-space"
	want("unknown for some shards, 4.0 GiB in total; limited by disk space on n2")
}
