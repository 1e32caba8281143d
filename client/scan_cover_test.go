package client

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/ringfort/ringfort/shardmap"
)

func TestEachZoneHasACoverOfCopysets(t *testing.T) {
	const sets, zones = 5, 3
	top := &topology{client: &Client{random: &random{src: rand.NewChaCha8([32]byte{})}}, nodes: make(map[shardmap.NodeID]*conn)}
	spec, zoneOf := shardmap.MapSpec{ClusterID: "c", Epoch: 1}, make(map[*conn]int)
	var spans []routeSpan
	for set, arc := range shardmap.Arcs(sets) {
		r := &route{record: shardmap.Record{Shard: shardmap.ShardID(2 + set), Arc: arc, ArcEpoch: 1, MemberEpoch: 1}}
		for zone := range zones {
			name, n := fmt.Sprint("n", len(spec.Nodes)), new(conn)
			id := shardmap.NodeID(name)
			top.nodes[id], zoneOf[n], r.conns = n, zone, append(r.conns, n)
			spec.Nodes = append(spec.Nodes, shardmap.Node{ID: id, Name: name, Address: name + ":1", Zone: fmt.Sprint(zone)})
			r.record.Replicas = append(r.record.Replicas, shardmap.Replica{ID: shardmap.ReplicaID(len(spec.Nodes)), Node: id, Role: shardmap.Voter})
		}
		spec.Records, spans = append(spec.Records, r.record), append(spans, routeSpan{arc, r})
	}
	var err error
	if top.current, err = shardmap.NewMap(spec); err != nil {
		t.Fatal(err)
	}
	covered := make(map[int]bool)
	for _, shares := range balancedCovers(spans, top.drawCostsLocked()) {
		zone := zoneOf[shares[0].node]
		covered[zone] = true
		for _, sh := range shares {
			if zoneOf[sh.node] != zone {
				t.Fatalf("a cover has nodes in the zones %d and %d", zone, zoneOf[sh.node])
			}
		}
	}
	if len(covered) != zones {
		t.Errorf("only the zones %v have a cover", covered)
	}
}

// Other goroutines change the health of nodes and the leaders of shards while a scan chooses its nodes.
func TestACoverOmitsANodeThatFailsWhileItIsChosen(t *testing.T) {
	failing, healthy := new(conn), new(conn)
	all := shardmap.Arc{To: shardmap.Slots}
	for _, tc := range []struct {
		name     string
		replicas []*conn
		want     *conn
	}{
		{"another replica takes its slots", []*conn{failing, healthy}, healthy},
		{"its slots follow their route", []*conn{failing}, nil},
	} {
		t.Run(tc.name, func(t *testing.T) {
			failed := false
			eligible := func(_ *route, n *conn) bool {
				if n == failing && !failed {
					failed = true
					return true
				}
				return n == healthy
			}
			shares := cover([]routeSpan{{all, &route{conns: tc.replicas}}}, nil, eligible)
			if len(shares) != 1 || shares[0].node != tc.want || !slices.Equal(shares[0].slots, []shardmap.Arc{all}) {
				t.Errorf("the shares are %v, want all slots on %p", shares, tc.want)
			}
		})
	}
}
