package resp_test

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/ringfort/ringfort/tests/respclient"
)

func TestGC9_ASlowScriptDrainsAQueueBesideProducers(t *testing.T) {
	const queue, counter = high + "q", low + "n"
	for name, work := range map[string]string{
		"three seconds":   lasting(3 * time.Second),
		"a chain of keys": " local k = 0 for i = 1, 150 do k = redis.call('GET', '" + high + "'..k) end ",
		"many keys":       " for i = 1, 600 do redis.call('DEL', 'job'..i) end" + lasting(2*time.Second),
	} {
		t.Run(name, func(t *testing.T) {
			withFarData(t, func(c *cluster, near, far int) {
				const keys = "2 " + queue + " " + counter
				add := evalOf("redis.call('LPUSH', KEYS[1], redis.call('INCR', KEYS[2]))", keys)
				producers := []func() (int64, time.Duration){c.produce(near, "LPUSH "+queue+" x"), c.produce(near, add), c.produce(far, add)}
				s := c.connect(plainPort, far)
				time.Sleep(time.Second)
				drained := s.do(evalOf("local n = redis.call('LLEN', KEYS[1])"+work+"redis.call('DEL', KEYS[1]) return n", keys))
				if drained.Kind != respclient.Int {
					c.t.Errorf("the script got %v", drained)
				}
				left := -drained.Int
				for _, stop := range producers {
					sent, longest := stop()
					left += sent
					if longest > 10*time.Second {
						c.t.Errorf("a producer waited for %v", longest)
					}
				}
				s.want("LLEN "+queue, fmt.Sprint(left))
			})
		})
	}
}

// A pop can end a copy early, which says nothing about how long a whole run takes.
func TestGC9_ALargeBusyListIsRenamedAcrossSlots(t *testing.T) {
	withFarData(t, func(c *cluster, near, far int) {
		c.connect(plainPort, near).want("RPUSH "+high+strings.Repeat(" x", 50_000), "50000")
		defer c.produce(near, "LPOP "+high)()
		c.connect(plainPort, far).want("RENAME "+high+" "+low, "OK")
	})
}

func TestGC9_WritersOutlastAScriptThatFitsNoReservation(t *testing.T) {
	withFarData(t, func(c *cluster, near, far int) {
		stop := c.produce(near, "INCR "+high)
		reply := c.connect(plainPort, far).do(evalOf(lasting(6*time.Second)+"return redis.call('INCR', KEYS[1])", "1 "+high))
		if _, longest := stop(); longest > 4*time.Second+farTrip || !strings.HasPrefix(reply.Text, "TRYAGAIN") {
			c.t.Errorf("a writer waited for %v, and the script got %v", longest, reply)
		}
	})
}

func TestGC9_AReservationEndsWithItsCommand(t *testing.T) {
	const run = 1500 * time.Millisecond
	for ending, want := range map[string]string{
		"return 1":                                "1",
		"redis.call('SELECT', 1)":                 "",
		"redis.call('SET', KEYS[2], 1) return 1":  "1", // it commits in only one of the shards
		"return redis.call('EXISTS', '{foo}nil')": "0", // it has to lock its keys to confirm that
	} {
		withFarData(t, func(c *cluster, near, far int) {
			for range 3 { // the shard changes between any two reads
				defer c.produce(near, "INCR "+high+"unrelated")()
				time.Sleep(farTrip / 2)
			}
			stop := c.produce(near, "INCR "+high)
			c.connect(plainPort, near).want(fmt.Sprint("SET ", low, " early PX ", 2*run.Milliseconds()), "OK")
			script := "if redis.call('GET', KEYS[2]) then" + lasting(run) + "return redis.call('INCR', KEYS[1]) end " + ending
			wait := c.connect(plainPort, far).start(evalOf(script, "2 "+high+" "+low), want)
			defer func() {
				if _, longest := stop(); longest < farTrip || longest > time.Second {
					c.t.Errorf("%s: the longest wait of a writer was %v", ending, longest)
				}
			}()
			wait()
		})
	}
}
