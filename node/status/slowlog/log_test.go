package slowlog

import (
	"bytes"
	"fmt"
	"slices"
	"testing"
	"time"

	adminv1 "github.com/ringfort/ringfort/api/admin/v1"
	"github.com/ringfort/ringfort/node/data/kvserver"
	"github.com/ringfort/ringfort/raftstore/state"
	"github.com/ringfort/ringfort/shardmap"
)

func TestThreshold(t *testing.T) {
	if l := New(time.Second); !l.IsSlow(time.Second) || l.IsSlow(time.Second-1) {
		t.Error("a request is slow from the threshold on")
	}
	if l := New(0); l.IsSlow(time.Hour) || l.Threshold() != 0 || l.Newest(shardmap.Node{}, 0) != nil {
		t.Error("a threshold of 0 disables the log")
	}
}

func TestTheNewestRequestsAreKeptAsCopies(t *testing.T) {
	l := New(time.Second)
	var borrowed []byte
	add := func(count int) {
		for i := range count {
			borrowed = fmt.Append(borrowed[:0], i)
			l.Add(kvserver.SlowRequest{Key: borrowed})
		}
	}
	add(Capacity + 10)
	all := l.Newest(shardmap.Node{}, 2*Capacity)
	add(Capacity) // must not change what was returned
	if len(all) != Capacity || len(l.Newest(shardmap.Node{}, 0)) != DefaultLimit {
		t.Fatalf("%d requests are kept", len(all))
	}
	for age, r := range all {
		if want := fmt.Sprint(Capacity + 9 - age); string(r.GetKey()) != want {
			t.Fatalf("request %d has the key %q, want %q", age, r.GetKey(), want)
		}
	}
}

func TestAFloodIsBoundedAndAllocatesNothing(t *testing.T) {
	l := New(time.Second)
	huge := bytes.Repeat([]byte("k"), 2*state.MaxKeyBytes)
	flood := func(size int) {
		for range Capacity {
			l.Add(kvserver.SlowRequest{Key: huge[:size]})
		}
	}
	flood(state.MaxKeyBytes - 700)
	flood(len(huge))
	if allocs := testing.AllocsPerRun(3, func() { flood(100); flood(len(huge)) }); allocs > 0 {
		t.Errorf("%v allocations", allocs)
	}
	held := 0
	for _, r := range l.mu.ring {
		held += cap(r.Key)
	}
	if held > 2<<20 {
		t.Errorf("the keys take %d bytes", held)
	}
}

func TestMergeKeepsTheNewestOfAllNodes(t *testing.T) {
	merged := Merge([]*adminv1.SlowRequestsResponse{
		{Requests: []*adminv1.SlowRequest{{UnixUs: 5}, {UnixUs: 1}}},
		{Missing: []*adminv1.MissingNode{{Name: "n2"}}},
		{Requests: []*adminv1.SlowRequest{{UnixUs: 7}, {UnixUs: 3}}},
	}, 3)
	var times []uint64
	for _, r := range merged.GetRequests() {
		times = append(times, r.GetUnixUs())
	}
	if !slices.Equal(times, []uint64{7, 5, 3}) || len(merged.GetMissing()) != 1 {
		t.Error(merged)
	}
}

func BenchmarkAdd(b *testing.B) {
	l, r := New(time.Second), kvserver.SlowRequest{Operation: "put", Key: []byte("user/0123456789/profile")}
	b.ReportAllocs()
	for b.Loop() {
		l.Add(r)
	}
}
