package status

import (
	"context"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"testing/synctest"

	adminv1 "github.com/ringfort/ringfort/api/admin/v1"
	kvv1 "github.com/ringfort/ringfort/api/kv/v1"
	"github.com/ringfort/ringfort/cluster/gossip"
	_ "github.com/ringfort/ringfort/internal/testing/racebubble"
	"github.com/ringfort/ringfort/node/nodetest/fixture"
	"github.com/ringfort/ringfort/shardmap"
)

// statusPeer answers with a fixed status.
type statusPeer struct {
	adminv1.UnimplementedAdminServer
	status *adminv1.NodeStatusResponse
}

func (p statusPeer) NodeStatus(context.Context, *adminv1.NodeStatusRequest) (*adminv1.NodeStatusResponse, error) {
	return p.status, nil
}

func statusOf(node int, cluster string) *adminv1.NodeStatusResponse {
	return &adminv1.NodeStatusResponse{Node: &kvv1.NodeInfo{Id: string(fixture.NodeID(node))}, ClusterId: cluster}
}

func TestAnotherNodeAtAMembersAddressDoesNotCountAsThatMember(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		dir := fixture.Dir(t)
		c := &Collector{
			Self: shardmap.Node{ID: fixture.NodeID(1)}, Dir: dir, Maps: fixture.Holder(dir, fixture.Map(t, 1, fixture.Cluster)),
			Members: func() []gossip.Member { return nil },
			Own:     func() *adminv1.NodeStatusResponse { return statusOf(1, fixture.Cluster) },
			Pool: fixture.Peers(t, map[int]any{
				2: statusPeer{status: statusOf(2, fixture.Cluster)},
				3: statusPeer{status: statusOf(8, fixture.Cluster)},
				4: statusPeer{status: statusOf(9, "other")},
			}),
		}
		nodes := c.Status(t.Context()).GetNodes()
		for i, want := range []adminv1.LinkReason{0, 0, adminv1.LinkReason_LINK_REASON_OTHER_NODE, adminv1.LinkReason_LINK_REASON_OTHER_CLUSTER} {
			if got := nodes[i]; got.GetReachable() != (want == 0) || got.GetUnreachableReason() != want {
				t.Errorf("node %d: got %v, want reason %v", i+1, got, want)
			}
		}
	})
}

func TestProbesAnswerWhileTheNodeStarts(t *testing.T) {
	p := NewProbes("1.2.3")
	if r := p.Readiness(); r.Ready || r.Phase != phaseStarting {
		t.Errorf("the readiness is %+v", r)
	}
	scrape := httptest.NewRecorder()
	p.MetricsHandler().ServeHTTP(scrape, httptest.NewRequest(http.MethodGet, "/metrics", nil))
	if !strings.Contains(scrape.Body.String(), `"1.2.3"`) {
		t.Errorf("the metrics lack the version:\n%s", scrape.Body)
	}
}
