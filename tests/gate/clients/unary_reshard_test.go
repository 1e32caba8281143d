package clients

import (
	"sync"
	"sync/atomic"
	"testing"
	"time"

	adminv1 "github.com/ringfort/ringfort/api/admin/v1"
	kvv1 "github.com/ringfort/ringfort/api/kv/v1"
)

func TestK4_AReshardFailsNoUnaryCall(t *testing.T) {
	withLoadedCluster(t, 3, 1, func(c *loadedCluster) {
		const callers = 2 // of each kind, on each node
		var calling sync.WaitGroup
		var done atomic.Bool
		repeat := func(what string, call func(key []byte) error) {
			for caller := range callers {
				calling.Go(func() {
					for n := caller; !done.Load(); n += callers {
						if err := call([]byte(anyKey(n))); err != nil {
							c.t.Errorf("%s: %v", what, err)
						}
					}
				})
			}
		}
		for _, s := range c.Servers {
			conn := c.Conn(s.Index)
			c.t.Cleanup(func() { _ = conn.Close() })
			kv := kvv1.NewKVClient(conn)
			repeat("a get through "+s.Name, func(key []byte) error {
				_, err := kv.Get(c.t.Context(), &kvv1.GetRequest{Key: key})
				return err
			})
			repeat("a put through "+s.Name, func(key []byte) error {
				_, err := kv.Put(c.t.Context(), &kvv1.PutRequest{Key: key})
				return err
			})
		}
		for _, n := range []uint32{4, 1} {
			if _, err := c.Reshard(c.t.Context(), &adminv1.ReshardRequest{Shards: n}); err != nil {
				c.t.Error(err)
			}
			for c.LatestReshard(c.t.Context()).GetTarget().GetState() == adminv1.ReshardState_RESHARD_STATE_RUNNING {
				time.Sleep(100 * time.Millisecond)
			}
			if shards := len(c.leader.Arcs()); shards != int(n) {
				c.t.Errorf("the cluster has %d shards, want %d", shards, n)
			}
		}
		done.Store(true)
		calling.Wait()
	})
}
