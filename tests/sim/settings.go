package sim

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"time"

	adminv1 "github.com/ringfort/ringfort/api/admin/v1"
)

// settingPause is the time between two changes, so that transitions of the election timeout overlap.
const settingPause = 700 * time.Millisecond

// settingValues are what a settingChanger draws from. An empty value is a reset.
var settingValues = [][2]string{
	{"election-timeout", "300ms"}, {"election-timeout", "700ms"}, {"election-timeout", "1200ms"}, {"election-timeout", ""},
	{"max-value-bytes", "8MiB"}, {"max-value-bytes", "2MiB"}, {"max-value-bytes", ""}, {"snapshot-rate", "64KiB"}, {"snapshot-rate", "0"},
	{"snapshot-rate", ""}, {"namespace-quota", "1GiB"},
	{"slow-request-threshold", "1ms"}, {"slow-request-threshold", "0s"}, {"history-keep", "1h"}, {"history-bytes", "1GiB"},
	{"previous-values", "*"}, {"previous-values", ""}, {"avoid-slow-nodes", "on"}, {"avoid-slow-nodes", "off"},
	{"copysets", "on"}, {"copysets", "off"}, {"notify-keyspace-events", "Egx"}, {"notify-keyspace-events", ""},
}

// settingChanger changes cluster settings at random, whatever else happens.
type settingChanger struct {
	s    *scenario
	done int
}

func (c *settingChanger) run(quit <-chan struct{}) {
	rng := rand.New(rand.NewPCG(c.s.plan.Seed, 0x5e77))
	for c.s.plan.Settings {
		select {
		case <-quit:
			return
		case <-time.After(settingPause):
		}
		next := settingValues[rng.IntN(len(settingValues))]
		if next[0] == "notify-keyspace-events" && slices.Contains(c.s.plan.Loads, notifiedClients) {
			continue // the subscribers rely on their own value
		}
		if c.s.plan.LeaderLeases && rng.IntN(2) == 0 {
			next = [2]string{"leader-leases", []string{"on", "off", ""}[rng.IntN(3)]}
		}
		ctx, cancel := context.WithTimeout(context.Background(), 2*settingPause)
		if _, err := c.s.cluster.SetSetting(ctx, next[0], next[1]); err == nil {
			c.done++
		}
		cancel()
	}
}

// finish checks after the faults that every node uses the stored value, whichever changes it missed
// (CS2). It asks for the status, because listing the settings would make a node look at its map.
func (c *settingChanger) finish() error {
	if !c.s.plan.Settings {
		return nil
	}
	time.Sleep(5 * time.Second)
	nodes := c.s.cluster.Running()
	want := cmp.Or(nodes[0].Node().Map().Settings()["max-value-bytes"], "1048576")
	for _, srv := range nodes {
		conn := c.s.cluster.Conn(srv.Index)
		status, err := adminv1.NewAdminClient(conn).NodeStatus(context.Background(), &adminv1.NodeStatusRequest{})
		if err := errors.Join(err, conn.Close()); err != nil {
			return err
		}
		if got := status.GetSharedSettings()["max-value-bytes"]; got != want {
			return fmt.Errorf("%s uses max-value-bytes %s instead of %s", srv.Name, got, want)
		}
	}
	return nil
}
