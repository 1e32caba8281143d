package redisports

import (
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/ringfort/ringfort/internal/testing/failpoint"
	"github.com/ringfort/ringfort/internal/testing/testtier"
	"github.com/ringfort/ringfort/internal/txnsize"
	"github.com/ringfort/ringfort/node/data/executor"
	"github.com/ringfort/ringfort/node/ports/resp"
)

// manyKeys returns the arguments for n keys that begin with a prefix.
func manyKeys(prefix string, n int) string { return strings.Join(formatted(prefix+"%d", n), " ") }

func (c *cluster) set(setting, value string) {
	c.t.Helper()
	_, err := c.SetSetting(c.t.Context(), setting, value)
	c.must(err)
	time.Sleep(time.Second)
}

// A pause of the coordinator stands for the time that busy shards need for so many keys.
func TestX8_ASlowLargeDeleteGetsItsResult(t *testing.T) {
	for name, tc := range map[string]struct {
		at    failpoint.Name
		pause time.Duration
		node  int
	}{
		"slow to lock":  {failpoint.TxnBegun, executor.Timeout, 0},
		"slow to apply": {failpoint.TxnCommitted, testtier.Pick(t, 7*time.Second, 7*time.Second, time.Minute), 2},
	} {
		t.Run(name, func(t *testing.T) {
			withFailpoints(t, func(t *testing.T, c *cluster, points *failpoint.Set) {
				s := c.connect(plainPort, tc.node)
				s.want("SET "+low+"0 v", "OK", "SET "+high+"0 v", "OK")
				var once sync.Once
				points.Hook(func(name failpoint.Name) {
					if name == tc.at {
						once.Do(func() { time.Sleep(tc.pause) })
					}
				})
				s.want("DEL "+manyKeys(low, 2500)+" "+manyKeys(high, 2500), "2", "DBSIZE", "0")
			})
		})
	}
}

func TestADeleteThatIsTooLargeIsRefusedOrDivided(t *testing.T) {
	const setting = "redis-divide-deletes"
	requests := map[string]string{
		"memory of a transaction": "DEL " + manyKeys("k", txnsize.MaxParts),
		"size of a request":       "UNLINK k0 k1 k2 k2 " + manyKeys(strings.Repeat("x", 4000), 1100),
		"arguments":               "DEL " + manyKeys("k", resp.MaxArgs),
	}
	withNode(t, func(t *testing.T, c *cluster) {
		s := c.connect(plainPort, 0)
		s.want("SELECT 3", "OK", "MSET k0 v k1 v other v", "OK", "RPUSH k2 v", "1")
		for limit, request := range requests {
			refused := c.connect(plainPort, 0)
			refused.want("SELECT 3", "OK")
			if reply := refused.do(request); !strings.HasPrefix(reply.Text, "TOOLARGE") || !strings.Contains(reply.Text, setting) {
				t.Errorf("%s: got %v", limit, reply)
			}
		}
		s.want("DBSIZE", "4")
		c.set(setting, "on")
		for _, request := range requests {
			s.want("MSET k1 v k2 v", "OK", "SET k0 v", "OK", request, "3", "SET k0 later", "OK", "MGET k0 k1 other", `["later" (nil) "v"]`)
		}
		s.want("MULTI", "OK", requests["size of a request"], "QUEUED", "EXEC", "TOOLARGE", "EXISTS k0", "1")
		s.want("EXISTS "+manyKeys("k", resp.MaxArgs), "TOOLARGE a request other than DEL")
	})
}

func TestADividedDeleteNeedsPermissionForAllKeys(t *testing.T) {
	withSecureCluster(t, 1, func(t *testing.T, c *cluster) {
		c.set("redis-divide-deletes", "on")
		s := c.withCertificate("limited", plainPort, 0)
		s.want("SET a/0 v", "OK", "DEL "+manyKeys("a/", txnsize.MaxParts)+" b/k", "NOPERM", "GET a/0", `"v"`)
	})
}

func TestRP3_ADividedDeleteThatFailsMidwayIsNotToldToRetry(t *testing.T) {
	withTwoHalves(t, func(c *cluster, node int, healthy, lost string) {
		s := c.connect(plainPort, node)
		c.set("redis-divide-deletes", "on")
		s.want("SET "+healthy+"0 v", "OK")
		c.Network.CutBoth(0, 1)
		request := "DEL " + healthy + "0 " + manyKeys(lost, txnsize.MaxParts)
		s.want(request, "OUTCOMEUNKNOWN 1 keys were deleted")
	})
}
