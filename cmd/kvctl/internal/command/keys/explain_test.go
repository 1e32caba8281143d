package keys

import (
	"strings"
	"testing"
	"time"

	"github.com/ringfort/ringfort/client"
)

func TestExplanationText(t *testing.T) {
	const ms = time.Millisecond
	e := client.Explanation{
		Slot: 866, Shard: 2, Node: "id", NodeName: "n1", By: client.ServedByLeader, Attempts: 2, Total: 20 * ms, RoundTrip: 12 * ms,
		Stages: &client.Stages{Queue: ms, Sync: 6 * ms, Quorum: 2 * ms, Apply: ms},
	}
	check := func(want string) {
		t.Helper()
		if got := explanationText(e, true); !strings.HasSuffix(got, want) {
			t.Errorf("got\n%s\nwant it to end with\n%s", got, want)
		}
	}
	check(`Route: slot 866, shard 2, node n1, served by leader, 2 attempts
Time:  20.00 ms
  client      8.00 ms   40%  connecting, other attempts and pauses between them
  network     2.00 ms   10%  to the node and back
  queue       1.00 ms    5%  waiting to be proposed
  lease             -    0%  waiting for cache leases to be revoked
  sync        6.00 ms   30%  the leader syncing its log
  quorum      2.00 ms   10%  waiting for a majority to have the write
  apply       1.00 ms    5%  applying the write`)
	e.Hold = ms
	if got := explanationText(e, true); !strings.Contains(got, "\n    hold      1.00 ms    5%") {
		t.Errorf("the hold is missing:\n%s", got)
	}
	e.Attempts, e.Total = 10, time.Second
	check("see kvctl slowlog and kvctl cluster status.")
	e.Total, e.Stages = 20*ms, nil
	check("12.00 ms   60%  the round trip, including the time on the node\nThe node reported no stages.")
	e.RoundTrip = 0
	check("kvctl slowlog may show where it waited.")
}
