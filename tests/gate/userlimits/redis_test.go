package userlimits

import (
	"slices"
	"testing"
	"time"

	adminv1 "github.com/ringfort/ringfort/api/admin/v1"
	"github.com/ringfort/ringfort/tests/respclient"
)

func (c *cluster) pipeline(commands [][]string) []respclient.Reply {
	replies, err := respclient.NewConn(c.dial(redisAddress)).Pipeline(c.t.Context(), commands...)
	c.must(err)
	return replies
}

func TestUnwatchDoesNotAdmitATransaction(t *testing.T) {
	withNode(t, func(t *testing.T, c *cluster) {
		c.limit(&adminv1.UserLimits{MaxBandwidth: 1 << 10})
		replies := c.pipeline([][]string{{"SET", "debt", large}, {"MULTI"}, {"UNWATCH"}, {"SET", "k", "v"}, {"EXEC"}})
		if replies[4].Code() != "EXECABORT" {
			t.Errorf("the replies are %v", replies)
		}
	})
}

func TestWatchedKeysAreCountedAndSlowed(t *testing.T) {
	withNode(t, func(t *testing.T, c *cluster) {
		c.limit(&adminv1.UserLimits{MaxRate: 10})
		watch, began := append([]string{"WATCH"}, slices.Repeat([]string{"k"}, 50)...), time.Now()
		c.pipeline(slices.Repeat([][]string{watch, {"UNWATCH"}}, 40))
		if took, u := time.Since(began), c.usage()[0]; took < 2*time.Second || u.RequestsPerSecond == 0 { // in virtual time
			t.Errorf("2,000 reads took %v, and the usage is %v", took, u)
		}
	})
}

func TestTheDelaysOfPipelinedTransactionsDoNotAddUp(t *testing.T) {
	withNode(t, func(t *testing.T, c *cluster) {
		c.limit(&adminv1.UserLimits{MaxRate: 10})
		began := time.Now()
		c.pipeline(slices.Repeat([][]string{{"MULTI"}, {"INCR", "n"}, {"EXEC"}}, 300))
		if took := time.Since(began); took > 3*time.Second { // in virtual time
			t.Errorf("the pipeline took %v", took)
		}
	})
}

func TestDeliveredMessagesCountTowardTheBandwidth(t *testing.T) {
	withNode(t, func(t *testing.T, c *cluster) {
		subscribers := make([]*respclient.Conn, 20)
		for i := range subscribers {
			subscribers[i] = respclient.NewConn(c.dial(redisAddress))
			_, err := subscribers[i].Do(t.Context(), "SUBSCRIBE", "c")
			c.must(err)
		}
		c.limit(&adminv1.UserLimits{MaxBandwidth: 1 << 10})
		c.pipeline([][]string{{"PUBLISH", "c", large[:1<<10]}})
		received := 0
		for _, s := range subscribers {
			if _, err := s.Receive(); err == nil {
				received++
			}
		}
		if received == 0 || received == len(subscribers) {
			t.Errorf("%d of %d subscribers got the message; want some to be disconnected", received, len(subscribers))
		}
	})
}
