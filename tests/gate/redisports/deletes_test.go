package redisports

import (
	"fmt"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/ringfort/ringfort/internal/failpoint"
	"github.com/ringfort/ringfort/internal/feature"
	"github.com/ringfort/ringfort/internal/testtier"
	"github.com/ringfort/ringfort/internal/txnsize"
	"github.com/ringfort/ringfort/node/executor"
	"github.com/ringfort/ringfort/node/nodetest"
	"github.com/ringfort/ringfort/node/resp"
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

func TestAnAsyncFlushSparesTheKeysThatAreCreatedMeanwhile(t *testing.T) {
	for _, flush := range []string{"FLUSHDB ASYNC", "FLUSHALL ASYNC"} {
		withCluster(t, nodetest.Options{}, func(t *testing.T, c *cluster) {
			s := c.connect(plainPort, 1)
			s.addAll("MSET", formatted("old%d v", 1500))
			s.want("HSET hash old v", "1", "SET "+low+"leased v", "OK")
			c.leaseAndFallSilent(low + "leased") // it holds up the flush
			flushed := c.connect(plainPort, 0).start(flush, "OK")
			time.Sleep(200 * time.Millisecond)
			s.want("MSET "+strings.Join(formatted(high+"new%d v", 100), " "), "OK")
			flushed()
			s.want("DBSIZE", "100", "EXISTS "+manyKeys(high+"new", 100), "100")
		})
	}
}

func TestAnAsyncFlushEmptiesWhatItCovers(t *testing.T) {
	for _, level := range []int{feature.KeptSnapshots.Level - 1, feature.KeptSnapshots.Level} {
		t.Run(fmt.Sprint("cluster version ", level), func(t *testing.T) {
			withCluster(t, nodetest.Options{NewestLevel: func(int) int { return level }}, func(t *testing.T, c *cluster) {
				c.lead(low, 0)
				c.lead(high, 1)
				s, fill := c.connect(plainPort, 2), "MSET "+low+" v "+high+" v"
				s.want(fill, "OK", "SELECT 1", "OK", fill, "OK", "FLUSHDB ASYNC", "OK", "DBSIZE", "0", fill, "OK", "SELECT 0", "OK")
				c.connect(clusterPort, 0).want("FLUSHALL ASYNC", "OK")
				s.want("KEYS *", fmt.Sprintf("[%q]", high), "FLUSHALL ASYNC", "OK", "DBSIZE", "0", "SELECT 1", "OK", "DBSIZE", "0")
			})
		})
	}
}

// startHeldFlush begins a FLUSHDB ASYNC that is held up before it has reached the keys that begin with a tilde.
func (c *cluster) startHeldFlush(s *session) (wait func()) {
	c.lead(low, 0)
	c.lead(high, 1)
	s.addAll("MSET", formatted(low+"old%d v", 1100))
	s.want("SET "+low+"leased v", "OK")
	c.leaseAndFallSilent(low + "leased")
	wait = c.connect(plainPort, 0).start("FLUSHDB ASYNC", "OK")
	time.Sleep(200 * time.Millisecond)
	return wait
}

func TestAnAsyncFlushThatLosesItsSnapshotStillEmptiesTheDatabase(t *testing.T) {
	withSingleReplicas(t, func(t *testing.T, c *cluster) {
		s := c.connect(plainPort, 2)
		s.addAll("MSET", formatted("~"+high+strings.Repeat("k", 2000)+"%d v", 4000)) // more pages than a scan reads ahead
		flushed := c.startHeldFlush(s)
		s.want("SET ~~"+high+" new", "OK") // without a change, the current keys would stand in for the snapshot
		c.Servers[1].Crash(0, nodetest.Rand(1))
		nodetest.StartNodes(t, c.Servers[1])
		flushed()
		s.want("DBSIZE", "0")
	})
}

func TestKN1_AnAsyncFlushDoesNotAnnounceAKeyThatIsAlreadyGone(t *testing.T) {
	withCluster(t, nodetest.Options{}, func(t *testing.T, c *cluster) {
		const key = "~" + high
		w, s := c.notifying("Kg"), c.subscriber(2, "__keyspace@0__:"+key)
		w.want("SET "+key+" v", "OK")
		flushed := c.startHeldFlush(w)
		w.want("DEL "+key, "1")
		flushed()
		s.wantNotified(message("__keyspace@0__:"+key, "del"))
	})
}
