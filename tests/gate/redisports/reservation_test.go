package redisports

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
				for i, stop := range producers {
					sent, longest := stop()
					left += sent
					if plain := i == 0; longest > 10*time.Second || plain && longest > 5*time.Second {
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

// The run outlasts the timeout of the writers, their request IDs, and half of a script's time limit.
func TestGC9_WritersWaitForOneRunOfALongScript(t *testing.T) {
	const run = 40 * time.Second
	withFarData(t, func(c *cluster, near, far int) {
		chain := "HSET " + high + "chain"
		for i := range int(run / farTrip) {
			chain += fmt.Sprintf(" %d %d", i, i+1)
		}
		s := c.connect(plainPort, near)
		s.do(chain)
		wait := c.connect(plainPort, far).start(evalOf("redis.call('INCR', KEYS[1])"+lasting(run)+"return 1", "1 "+high), "1")
		time.Sleep(run - time.Second)
		writers := []func() (int64, time.Duration){
			c.produce(near, "INCR "+high),
			c.produce(far, "INCR "+high),
			c.produce(far, evalOf("redis.call('INCR', KEYS[1]) redis.call('INCR', KEYS[2])", "2 "+low+" "+high)),
		}
		defer func() {
			total := int64(1)
			for _, stop := range writers {
				sent, longest := stop()
				if total += sent; longest > run+10*time.Second {
					c.t.Errorf("a writer waited for %v", longest)
				}
			}
			s.want("INCRBY "+high+" 0", fmt.Sprint(total))
		}()
		wait()
	})
}

func TestGC9_ARenewedReservationEndsWithItsNode(t *testing.T) {
	const run = 10 * time.Second
	withFarData(t, func(c *cluster, near, far int) {
		c.connect(plainPort, far).send(fmt.Sprintf("EVAL %q 1 %s\r\n", lasting(run)+"redis.call('INCR', KEYS[1])", high))
		time.Sleep(time.Second)
		s := c.connect(plainPort, near)
		s.want("INCR "+high, "1")
		time.Sleep(run + time.Second)
		impatient := c.connect(plainPort, near) // it may send its write again elsewhere
		impatient.send("INCR " + high + "\r\n")
		time.Sleep(5 * time.Second)
		impatient.raw.Close()
		c.Servers[far].Crash(0, nil)
		began := time.Now()
		s.want("INCR "+high, "2")
		if waited := time.Since(began); waited < time.Second || waited > 4*time.Second+farTrip {
			c.t.Errorf("the writer waited for %v", waited)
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
