package operator

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/ringfort/ringfort/cmd/kvctl/internal/exit"
	"github.com/ringfort/ringfort/node/config"
	"github.com/ringfort/ringfort/node/nodetest"
	"github.com/ringfort/ringfort/tests/manual"
)

func TestTheManualShowsWhatAnOperatorSees(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		o := operate(t, nodetest.Start(t, nodetest.Options{Shards: 1, Latency: time.Millisecond,
			Configure: func(_ int, c *config.Config) { c.SlowRequestThreshold = 100 * time.Millisecond }}))
		shows := func(block, output string) {
			t.Helper()
			if err := manual.Check(block, output); err != nil {
				t.Error(err)
			}
		}
		o.expect(exit.OK, "cluster move-leader 2 --to n1")
		shows("troubleshooting-bench", o.expect(exit.OK, "bench --load put --rate 100 --duration 1s --warmup 0s --keys 10"))
		shows("security-purge", o.expect(exit.OK, "history purge --yes"))

		o.Servers[0].SlowLog(150 * time.Millisecond)
		time.Sleep(time.Second)
		shows("monitoring-explain", o.expect(exit.OK, "put invoices/17 paid --explain", "node n1"))
		shows("monitoring-slowlog", o.expect(exit.OK, "slowlog"))
		o.Servers[0].SlowLog(0)

		o.must(o.Servers[2].Stop())
		shows("troubleshooting-problem-json", o.expect(exit.OK, "cluster status -o json"))

		o.must(o.Servers[1].Stop())
		time.Sleep(10 * time.Second)
		shows("troubleshooting-no-quorum-get", o.expect(exit.Unavailable, "get invoices/17"))
		shows("troubleshooting-no-quorum-status", o.expect(exit.OK, "cluster status"))
	})
}
