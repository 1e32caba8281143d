package views

import (
	"context"
	"errors"
	"fmt"
	"strconv"
	"strings"
	"sync/atomic"
	"testing"

	"google.golang.org/grpc"

	adminv1 "github.com/ringfort/ringfort/api/admin/v1"
	kvv1 "github.com/ringfort/ringfort/api/kv/v1"
	"github.com/ringfort/ringfort/internal/kverr"
)

// world is a cluster of nodes n0, n1 and so on. Shard 2 is on the first three, and n1 leads it.
type world struct {
	nodes   int
	linked  func(a, b int) bool
	dialErr func(node int) error // of the caller
	noViews bool

	dials, views atomic.Int32
}

func nodeInfo(i int) *kvv1.NodeInfo {
	name := fmt.Sprint("n", i)
	return &kvv1.NodeInfo{Id: name, Name: name, Address: strconv.Itoa(i)}
}

func (w *world) view(observer int) View {
	shard := &adminv1.ShardSummary{Record: &kvv1.ShardRecord{Shard: 2}}
	status := &adminv1.ClusterStatusResponse{ClusterId: "c", MapEpoch: 1, Shards: []*adminv1.ShardSummary{shard}}
	for i := range w.nodes {
		n := &adminv1.NodeSummary{Node: nodeInfo(i), Reachable: i == observer || w.linked(observer, i)}
		status.Nodes = append(status.Nodes, n)
		if i < 3 {
			shard.Record.Replicas = append(shard.Record.Replicas, &kvv1.Replica{NodeId: idOf(n)})
		}
		if !n.Reachable {
			continue
		}
		n.MapEpoch = 1
		for peer := range w.nodes {
			if peer != i && !w.linked(i, peer) {
				n.LinksDown = append(n.LinksDown, &adminv1.PeerLink{NodeId: nodeInfo(peer).Id})
			}
		}
		if i < 3 {
			n.Replicas = 1
			shard.Replicas = append(shard.Replicas, &adminv1.ReplicaStatus{Shard: 2, NodeId: idOf(n), State: map[bool]string{true: "leader"}[i == 1], Ready: i == 1})
		}
	}
	Summarize(shard)
	return View{nodeInfo(observer).Id, status}
}

type admin struct {
	adminv1.AdminClient
	w    *world
	node int
}

func (a admin) ClusterStatus(context.Context, *adminv1.ClusterStatusRequest, ...grpc.CallOption) (*adminv1.ClusterStatusResponse, error) {
	if a.w.views.Add(1); a.w.noViews {
		return nil, errSilent
	}
	return a.w.view(a.node).Status, nil
}

var errSilent = errors.New("no response")

func (w *world) network(addresses ...string) Network {
	return Network{Addresses: addresses, Dial: func(_ context.Context, node *kvv1.NodeInfo) (Contact, error) {
		w.dials.Add(1)
		i, err := strconv.Atoi(strings.TrimPrefix(node.GetAddress(), "alias-"))
		if w.dialErr != nil && node.GetId() != "" {
			err = w.dialErr(i)
		}
		return Contact{&adminv1.NodeStatusResponse{Node: nodeInfo(i), ClusterId: "c"}, admin{w: w, node: i}, func() {}}, err
	}}
}

func isolated(node int) func(a, b int) bool {
	return func(a, b int) bool { return a != node && b != node }
}

func failing(err error, node int) func(int) error {
	return func(i int) error { return map[int]error{node: err}[i] }
}

func TestVW1_AFewViewsFillTheGapsOfAHundredNodes(t *testing.T) {
	for name, tc := range map[string]struct {
		world                 *world
		missing, dials, views int
	}{
		"healthy":         {&world{linked: isolated(-1)}, 0, 0, 0},
		"a dead node":     {&world{linked: isolated(7), dialErr: failing(errSilent, 7)}, 1, 1, 0},
		"cut off":         {&world{linked: isolated(0)}, 0, 99, viewsAtOnce},
		"one broken link": {&world{linked: func(a, b int) bool { return a+b != 1 }, dialErr: failing(errSilent, 1)}, 0, 3, witnessesPerNode},
	} {
		w := tc.world
		w.nodes = 100
		status := w.network().Combine(t.Context(), w.view(0))
		if len(unreachable(status)) != tc.missing || int(w.dials.Load()) > tc.dials || int(w.views.Load()) > tc.views {
			t.Errorf("%s: %d nodes are missing after %d connections and %d views", name, len(unreachable(status)), w.dials.Load(), w.views.Load())
		}
		if shard := status.Shards[0]; shard.LeaderNode != "n1" || !shard.Ready || len(shard.Replicas) != 3 {
			t.Errorf("%s: %v", name, shard)
		}
		if got := linkDown(find(status, "n0"), "n1").GetRequestFailed(); got == w.linked(0, 1) {
			t.Errorf("%s: the request from n0 to n1 has failed: %t", name, got)
		}
	}
}

func TestTheNewestMapNamesTheShards(t *testing.T) {
	w := &world{nodes: 3, linked: isolated(0)}
	stale, current := w.view(0), w.view(1)
	current.Status.MapEpoch, current.Status.Nodes = 2, current.Status.Nodes[1:]
	current.Status.Shards[0].Record.Shard = 9
	status := merge([]View{stale, current})
	if status.MapEpoch != 2 || len(status.Shards) != 1 || status.Shards[0].Record.Shard != 9 || !strings.Contains(find(status, "n0").GetNote(), "not a member") {
		t.Error(status)
	}
}

func TestVW2_Premises(t *testing.T) {
	unreached := func(int) error { return errSilent }
	chain := func(a, b int) bool { return a+b == 3 && a*b == 0 || a+b == 7 || a+b == 5 && a*b == 4 } // n0, n3, n4, n1
	for name, tc := range map[string]struct {
		world     *world
		addresses []string
		premise   Premise
		want      string
	}{
		"a dead member":           {&world{linked: isolated(2), dialErr: failing(errSilent, 2)}, nil, ReachesAll, ""},
		"a member is cut off":     {&world{linked: isolated(2)}, nil, ReachesReplicas(2), "n2 is running, although n0 cannot reach it"},
		"it gives no view":        {&world{linked: isolated(2), noViews: true}, nil, ReachesReplicas(2), "n2 is running"},
		"it rejects the caller":   {&world{linked: isolated(2), dialErr: failing(kverr.New(kverr.Denied, "no"), 2)}, nil, ReachesReplicas(2), "n2 may be running"},
		"it has another address":  {&world{linked: isolated(2), dialErr: unreached}, []string{"alias-2"}, ReachesReplicas(2), "n2 is running"},
		"three links away":        {&world{linked: chain, dialErr: failing(errSilent, 1)}, nil, Stopped("", "n1"), "n1 is running"},
		"a bystander is cut off":  {&world{linked: isolated(4)}, nil, ReachesReplicas(2), ""},
		"it has a map":            {&world{linked: isolated(4)}, nil, ReachesReplicas(1), "n4 is running"},
		"a reachable node":        {&world{linked: isolated(-1)}, nil, Skipped([]string{"n3"}), "n3 is still reachable"},
		"a drained node":          {&world{linked: isolated(4)}, nil, Drained("n4"), ""},
		"it still runs a replica": {&world{linked: isolated(2)}, nil, Drained("n2"), "n2 is running"},
	} {
		w := tc.world
		w.nodes = 5
		err := w.network(tc.addresses...).Confirm(t.Context(), w.view(0), tc.premise)
		if (err == nil) != (tc.want == "") || err != nil && (!errors.Is(err, kverr.Conflict) || !strings.Contains(err.Error(), tc.want)) {
			t.Errorf("%s: got %v, want %q", name, err, tc.want)
		}
	}
}

func TestVW2_AnInterruptedSurveyConfirmsNothing(t *testing.T) {
	ctx, cancel := context.WithCancel(t.Context())
	w := &world{nodes: 3, linked: isolated(0), dialErr: func(int) error { cancel(); return ctx.Err() }}
	if err := w.network().Confirm(ctx, w.view(0), ReachesAll); !errors.Is(err, context.Canceled) {
		t.Error(err)
	}
}
