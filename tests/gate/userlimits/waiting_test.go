package userlimits

import (
	"sync"
	"sync/atomic"
	"testing"
	"time"

	adminv1 "github.com/ringfort/ringfort/api/admin/v1"
	"github.com/ringfort/ringfort/client"
	"github.com/ringfort/ringfort/node/nodetest"
)

// whileScanning runs a function while app has as many scans waiting for bandwidth as the node has slots.
func (c *cluster) whileScanning(run func(app, root *client.Client)) {
	app, root := c.client("app"), c.client(nodetest.Root)
	c.limit(&adminv1.UserLimits{MaxBandwidth: 110 << 10})
	_, err := app.Put(c.t.Context(), "k", []byte(large))
	c.must(err)
	var scans sync.WaitGroup
	var ended atomic.Int64
	for range 64 {
		scans.Go(func() {
			for range app.Scan(c.t.Context(), client.Prefix("k")) {
				ended.Add(1)
			}
		})
		time.Sleep(time.Millisecond)
	}
	if ended.Load() > 0 {
		c.t.Error("a scan did not have to wait")
	}
	run(app, root)
	c.limit(nil)
	scans.Wait()
}

func TestWaitingScansDoNotLockOutTheirUser(t *testing.T) {
	withNode(t, func(t *testing.T, c *cluster) {
		c.whileScanning(func(app, _ *client.Client) {
			time.Sleep(time.Second)
			if _, err := app.Put(t.Context(), "other", nil); err != nil {
				t.Error(err)
			}
		})
	})
}

func TestWaitingScansLeaveSlotsToOtherUsers(t *testing.T) {
	withNode(t, func(t *testing.T, c *cluster) {
		c.whileScanning(func(_, root *client.Client) {
			began := time.Now()
			if _, err := root.Count(t.Context(), client.Prefix("k")); err != nil || time.Since(began) > 100*time.Millisecond { // in virtual time
				t.Errorf("another user's count took %v: %v", time.Since(began), err)
			}
		})
	})
}

func TestTheGoClientLearnsOfTheLimitDuringAConnectionFlood(t *testing.T) {
	withCluster(t, nodetest.Options{Nodes: 1, OpenFiles: 1 << 16}, func(t *testing.T, c *cluster) {
		c.limit(&adminv1.UserLimits{MaxConnections: 1})
		c.redisSession(redisAddress)
		for range 209 { // they fill the backlog
			c.wantRefusal(c.unarySession()("k", ""), "--max-connections")
		}
		_, err := c.client("app", client.WithTimeout(1500*time.Millisecond)).Get(t.Context(), "k")
		c.wantRefusal(err, "--max-connections")
	})
}
