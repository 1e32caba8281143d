package keepalive

import (
	"context"
	"fmt"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"google.golang.org/grpc"

	kvv1 "github.com/ringfort/ringfort/api/kv/v1"
	_ "github.com/ringfort/ringfort/internal/testing/racebubble"
	"github.com/ringfort/ringfort/node/data/leadersearch"
	"github.com/ringfort/ringfort/shardmap"
)

func TestAKeepAliveDoesNotWaitBehindUnreachableNodes(t *testing.T) {
	const others = 200
	spec := shardmap.MapSpec{Epoch: 1, ClusterID: "cluster", ReplicationFactor: 1}
	for i := range others + 1 {
		spec.Nodes = append(spec.Nodes, shardmap.Node{ID: shardmap.NodeID(fmt.Sprintf("%032x", i+1))})
	}
	m, err := shardmap.NewMap(spec)
	if err != nil {
		t.Fatal(err)
	}
	synctest.Test(t, func(t *testing.T) {
		var atOnce atomic.Int32
		began := time.Now()
		hang := func(ctx context.Context, _ shardmap.NodeID) (*grpc.ClientConn, error) {
			if time.Since(began) == 0 {
				atOnce.Add(1)
			}
			<-ctx.Done()
			return nil, ctx.Err()
		}
		c := &Cluster{Self: spec.Nodes[0].ID, Map: func() *shardmap.Map { return m }, Peer: hang, Leaders: leadersearch.NewTracker(leadersearch.Options{})}
		defer c.Leaders.Close()
		askPeers(t.Context(), c, kvv1.EphemeralClient.KeepAlive, &kvv1.KeepAliveRequest{})
		if atOnce.Load() != others || time.Since(began) != peerTimeout {
			t.Errorf("%d of %d nodes were called at once, and it took %v", atOnce.Load(), others, time.Since(began))
		}
	})
}
