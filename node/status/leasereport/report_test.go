package leasereport

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"google.golang.org/protobuf/encoding/prototext"
	"google.golang.org/protobuf/proto"

	adminv1 "github.com/ringfort/ringfort/api/admin/v1"
	"github.com/ringfort/ringfort/api/wire"
	"github.com/ringfort/ringfort/raftstore/lease"
)

func TestReportSumsUpAndRanks(t *testing.T) {
	big, slow, silent := lease.Client{ID: "big"}, lease.Client{ID: "slow"}, lease.Client{ID: "silent"}
	a, both := []string{"a/"}, []string{"a/", "b/"}
	n1 := Node{Name: "n1", Now: 2 * time.Hour, Tables: []lease.Status{
		{Prefixes: a, Grace: 7 * time.Microsecond, Leases: []lease.LeaseStatus{
			{Client: big, Prefixes: a, Keys: 100, Revocations: 1},
			{Client: slow, Prefixes: a, Keys: 1, SlowestAck: 9 * time.Microsecond},
		}},
		{Prefixes: both, Leases: []lease.LeaseStatus{{Client: big, Prefixes: a, Keys: 200, Revocations: 2}}},
	}}
	n1.Stats.Delays = []lease.Delay{
		{Client: big, At: time.Minute, Duration: time.Second}, // too old
		{Client: slow, At: n1.Now - 9*time.Microsecond, Duration: 4 * time.Microsecond},
		{Client: silent, At: n1.Now - 8*time.Microsecond, Duration: 5 * time.Microsecond, Expired: true},
		{Client: slow, At: n1.Now - time.Microsecond, Duration: 3 * time.Microsecond},
	}
	n2 := Node{Name: "n2", Tables: []lease.Status{
		{Prefixes: both, Leases: []lease.LeaseStatus{{Client: silent, Prefixes: both, Keys: 2, Waiting: time.Microsecond}}},
	}}
	want := &adminv1.CacheLeasesResponse{}
	if err := prototext.Unmarshal([]byte(`
		prefixes {prefix: "a/" shards: 3 holders: 3 keys: 303 keys_is_upper_bound: true grace_us: 7}
		prefixes {prefix: "b/" shards: 2 holders: 1 keys: 2 keys_is_upper_bound: true}
		holders {client {id: "silent" node_name: "n2"} shards: 1 keys: 2 waiting_us: 1}
		holders {client {id: "slow" node_name: "n1"} shards: 1 keys: 1 slowest_ack_us: 9}
		holders {client {id: "big" node_name: "n1"} shards: 2 keys: 300 revocations: 3}
		delays {client {id: "slow" node_name: "n1"} count: 2 total_us: 7 longest_us: 4 age_us: 1}
		delays {client {id: "silent" node_name: "n1"} count: 1 expired: 1 total_us: 5 longest_us: 5 age_us: 8}
		nodes {name: "n1" holders: 2}
		nodes {name: "n2" holders: 1}`), want); err != nil {
		t.Fatal(err)
	}
	if got := Merge([]*adminv1.CacheLeasesResponse{Local(n2, 0), Local(n1, 0)}, 0); !proto.Equal(got, want) {
		t.Errorf("got\n%s\nwant\n%s", prototext.Format(got), prototext.Format(want))
	}
}

func TestLargeReportIsBoundedAndKeepsTheWorstHolder(t *testing.T) {
	const holders = 16_384
	n := Node{Name: "n1"}
	for i := range holders {
		prefixes := []string{fmt.Sprintf("%0*d", wire.MaxLeasePrefixBytes, i)}
		client := lease.Client{ID: fmt.Sprintf("%032d", i), User: strings.Repeat("u", 64), Address: "192.0.2.1:50000"}
		n.Tables = append(n.Tables, lease.Status{Prefixes: prefixes, Leases: []lease.LeaseStatus{{Client: client, Prefixes: prefixes}}})
	}
	n.Tables[holders-1].Leases[0].Waiting = time.Second
	for limit, want := range map[uint32]int{0: MaxLimit, 3: 3, holders: MaxLimit} {
		r := Merge([]*adminv1.CacheLeasesResponse{Local(n, 0)}, limit)
		if len(r.Holders) != want || len(r.Prefixes) != want || !r.Truncated || proto.Size(r) > 1<<20 {
			t.Errorf("limit %d: %d holders, %d prefixes, truncated %t, %d bytes", limit, len(r.Holders), len(r.Prefixes), r.Truncated, proto.Size(r))
		}
		if r.Holders[0].WaitingUs == 0 || r.Nodes[0].Holders != holders {
			t.Errorf("limit %d: the first holder is %v, and the node is %v", limit, r.Holders[0], r.Nodes[0])
		}
	}
}
