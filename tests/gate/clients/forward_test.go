package clients

import (
	"context"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"google.golang.org/grpc"

	kvv1 "github.com/ringfort/ringfort/api/kv/v1"
	"github.com/ringfort/ringfort/node/config"
	"github.com/ringfort/ringfort/node/nodetest"
)

// A call is answered by whichever node it comes to, however large the answer is.
func TestLargeAnswersAreForwarded(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := nodetest.Start(t, nodetest.Options{Logger: nodetest.Logger(), Configure: func(_ int, c *config.Config) { c.MaxValueBytes = 8 << 20 }})
		large := strings.Repeat("x", 7<<20)
		c.Client(t, 0).MustPut("large", large)
		for i := range c.Servers {
			ctx, cancel := context.WithTimeout(t.Context(), 10*time.Second)
			got, err := c.Client(t, i).Get(ctx, &kvv1.GetRequest{Key: []byte("large")}, grpc.MaxCallRecvMsgSize(16<<20))
			cancel()
			if err != nil || string(got.GetValue()) != large {
				t.Errorf("by way of %s: %d bytes, %v", c.Servers[i].Name, len(got.GetValue()), err)
			}
		}
	})
}

// A leader whose links are cut looks like a paused process: its connections stay open and silent.
func TestAUnaryGetSurvivesAPausedLeader(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := nodetest.Start(t, nodetest.Options{Logger: nodetest.Logger(), Nodes: 4, Shards: 1}) // one node has no replica
		for i := range c.Servers {
			c.Client(t, i).MustPut("key", "value")
		}
		paused := c.Leader(2).Index
		var others []kvv1.KVClient
		for i := range c.Servers {
			if i != paused {
				c.Network.CutBoth(i, paused)
				others = append(others, c.Client(t, i))
			}
		}
		ctx, cancel := context.WithTimeout(t.Context(), 8*time.Second)
		defer cancel()
		var gets sync.WaitGroup
		for _, kv := range others {
			gets.Go(func() {
				if got, err := kv.Get(ctx, &kvv1.GetRequest{Key: []byte("key")}); string(got.GetValue()) != "value" {
					t.Errorf("got %v, %v", got, err)
				}
			})
		}
		gets.Wait()
	})
}
