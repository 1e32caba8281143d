package transfer

import (
	"strings"
	"testing"

	"github.com/ringfort/ringfort/cluster/health"
)

func TestOnlyALeaderlessDataShardHasUnappliedWrites(t *testing.T) {
	replicas := []health.Replica{{Node: "n1"}, {Node: "n2", LastIndex: 12, Applied: 11}, {Node: "n3", LastIndex: 1212, Applied: 12}}
	if got := unapplied(health.Shard{ID: 2, Replicas: replicas}); !strings.Contains(got, "shard 2") || !strings.Contains(got, "n3 has not applied the last 1,200 ") {
		t.Errorf("got %q", got)
	}
	for _, shard := range []health.Shard{
		{Ready: true, Replicas: replicas}, {System: true, Replicas: replicas}, {Replicas: []health.Replica{{LastIndex: 12, Applied: 12}}},
	} {
		if got := unapplied(shard); got != "" {
			t.Errorf("%+v: %q", shard, got)
		}
	}
}
