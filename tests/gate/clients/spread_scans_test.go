package clients

import (
	"context"
	"fmt"
	"testing"
	"time"

	"github.com/ringfort/ringfort/client"
)

// list lists the key "hot" for some time, and requires its value.
func (c *loadedCluster) list(length time.Duration, want string, opts ...client.ScanOption) servedGets {
	c.t.Helper()
	o := newServedGets()
	for end := time.Now().Add(length); time.Now().Before(end); {
		began := time.Now()
		o.add(c.listOnce(c.t.Context(), want, opts...), time.Since(began))
	}
	return o
}

func (c *loadedCluster) listOnce(ctx context.Context, want string, opts ...client.ScanOption) client.Served {
	c.t.Helper()
	var items []client.Item
	for item, err := range c.kv.Scan(ctx, client.Prefix("hot"), opts...) {
		if err != nil {
			c.t.Fatal(err)
		}
		items = append(items, item)
	}
	if len(items) != 1 || string(items[0].Value) != want {
		c.t.Fatalf("listed %v, want the value %q", items, want)
	}
	return items[0].Served
}

func TestScansOfOneShardAreSpreadOnlyWhileItsLeaderIsBusy(t *testing.T) {
	withLoadedCluster(t, 3, 1, func(c *loadedCluster) {
		if o := c.list(2*time.Second, "v"); o.byFollowers > 0 {
			c.t.Errorf("followers served %d listings for an idle leader", o.byFollowers)
		}
		c.percent.Store(100)
		c.list(2*time.Second, "v")
		o := c.list(6*time.Second, "v")
		for _, s := range c.Servers {
			if share := o.shareOf(s); share < 0.15 {
				c.t.Errorf("%s served %.0f%% of the listings, want a third", s.Name, 100*share)
			}
		}
		if o := c.list(time.Second, "v", client.Piecewise()); o.byFollowers == 0 {
			c.t.Error("followers served no piecewise scan")
		}

		before := c.followers[0].Node().Parts().KV.Counters().ScanExamined
		for range 40 {
			if n, err := c.kv.Count(c.t.Context(), client.Prefix("hot")); n != 1 || err != nil {
				c.t.Fatalf("counted %d keys: %v", n, err)
			}
		}
		if c.followers[0].Node().Parts().KV.Counters().ScanExamined == before {
			c.t.Error("a follower served none of the counts")
		}
	})
}

func TestR7_ALaggingFollowerServesNoSpreadScanAndFailsNone(t *testing.T) {
	for _, timeout := range []time.Duration{10 * spreadRoundTrip, 2 * time.Second} {
		withLoadedCluster(t, 3, 1, func(c *loadedCluster) {
			c.percent.Store(100)
			if o := c.list(3*time.Second, "v"); o.byFollowers == 0 {
				c.t.Fatal("the test needs a client that spreads its scans")
			}
			c.followers[0].HangApply()
			defer c.followers[0].Unhang()
			o := newServedGets()
			for i := range 40 {
				c.kv.write("hot", fmt.Sprint(i))
				ctx, cancel := context.WithTimeout(c.t.Context(), timeout)
				began := time.Now()
				o.add(c.listOnce(ctx, fmt.Sprint(i)), time.Since(began))
				cancel()
			}
			if o.slow > 1 {
				c.t.Errorf("the follower has delayed %d listings", o.slow)
			}
		})
	}
}
