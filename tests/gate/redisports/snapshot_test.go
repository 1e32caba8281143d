package redisports

import (
	"fmt"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/ringfort/ringfort/internal/testing/failpoint"
	"github.com/ringfort/ringfort/node/nodetest"
	"github.com/ringfort/ringfort/tests/respclient"
)

const readBothScript = "return{redis.call('GET',KEYS[1]),redis.call('GET',KEYS[2])}"

// readsOfTwo has one pipeline for each way to read two keys at once. The last reply has their values.
func readsOfTwo(x, y string) [][]string {
	return [][]string{
		{"MGET " + x + " " + y},
		{"MULTI", "GET " + x, "GET " + y, "EXEC"},
		{"EVAL_RO " + readBothScript + " 2 " + x + " " + y},
	}
}

// withFailpoints gives all nodes the same failpoints, and the shards of low and high to nodes 0 and 1.
func withFailpoints(t *testing.T, test func(*testing.T, *cluster, *failpoint.Set)) {
	points := new(failpoint.Set)
	withCluster(t, nodetest.Options{Failpoints: func(int) *failpoint.Set { return points }}, func(t *testing.T, c *cluster) {
		c.lead(low, 0)
		c.lead(high, 1)
		test(t, c, points)
	})
}

// keepWriting repeats a pipeline on a connection of its own, with $n replaced by a new number each time,
// until stop is called.
func (c *cluster) keepWriting(node int, lines ...string) (stop func()) {
	var (
		s       = c.connect(plainPort, node)
		stopped atomic.Bool
		running sync.WaitGroup
	)
	running.Go(func() {
		for n := node; !stopped.Load(); n += len(c.Servers) {
			replies, err := s.try(strings.Split(strings.ReplaceAll(strings.Join(lines, "\n"), "$n", strconv.Itoa(n)), "\n")...)
			if err != nil || slices.ContainsFunc(replies, func(r respclient.Reply) bool { return r.Kind == respclient.Error }) {
				c.t.Errorf("%q was answered with %v, %v", lines, replies, err)
				return
			}
		}
	})
	return func() { stopped.Store(true); running.Wait() }
}

func TestRP5_ReadersSeeAllOrNoneOfAWrite(t *testing.T) {
	// Without latency, the writers would stop virtual time, and a pause on the busy key would never end.
	withCluster(t, nodetest.Options{Latency: 100 * time.Microsecond}, func(t *testing.T, c *cluster) {
		c.lead(low, 0)
		c.lead(high, 1)
		const both, setBoth = low + " " + high, "MSET " + low + " $n " + high + " $n"
		defer c.keepWriting(0, setBoth, "DEL "+both)()
		defer c.keepWriting(1, setBoth, "MULTI", "INCR "+high, "INCR "+low, "EXEC")()
		defer c.keepWriting(2, "MSETNX "+high+" $n "+low+" $n", "EVAL redis.call('MSET',KEYS[1],$n,KEYS[2],$n) 2 "+both)()
		readers, seen := []*session{c.connect(plainPort, 0), c.connect(plainPort, 1), c.connect(plainPort, 2)}, make(map[string]bool)
		for i := 0; len(seen) < 30 && !t.Failed(); i++ {
			s := readers[i%len(readers)]
			for _, lines := range readsOfTwo(low, high) {
				got := s.pipeline(lines...)[len(lines)-1]
				if len(got.Items) != 2 || got.Items[0].String() != got.Items[1].String() {
					t.Errorf("%q returned %s", lines, got)
				}
				seen[got.String()] = true
			}
			if got := s.do("EXISTS " + both).String(); got != "0" && got != "2" {
				t.Errorf("EXISTS returned %s", got)
			}
		}
	})
}

// The reader finds low absent twice, and high unchanged in between. But low existed all that time.
func TestRP5_AnAbsentKeyThatCameAndWentIsNoticed(t *testing.T) {
	withFailpoints(t, func(t *testing.T, c *cluster, _ *failpoint.Set) {
		reader, writer := c.connect(plainPort, 2), c.connect(plainPort, 0)
		for _, lines := range readsOfTwo(low, high) {
			reader.pipeline("DEL "+low, "SET "+high+" 0")
			c.Network.Cut(2, 1)
			done := make(chan []respclient.Reply, 1)
			go func() {
				replies, _ := reader.try(lines...) // the check below notices missing replies
				done <- replies
			}()
			time.Sleep(50 * time.Millisecond)
			writer.want("MSET "+low+" 1 "+high+" 1", "OK")
			c.Network.Cut(2, 0)
			c.Network.Heal(2, 1)
			time.Sleep(50 * time.Millisecond)
			writer.want("MULTI", "OK", "DEL "+low, "QUEUED", "INCR "+high, "QUEUED", "EXEC", "[1 2]")
			c.Network.Heal(2, 0)
			if got := fmt.Sprint(<-done); !strings.HasSuffix(got, `[(nil) "2"]]`) {
				t.Errorf("%q returned %s", lines, got)
			}
		}
	})
}

func TestReadsTakeLocksOnlyUnderContention(t *testing.T) {
	withFailpoints(t, func(t *testing.T, c *cluster, points *failpoint.Set) {
		var locked atomic.Bool
		points.Hook(func(name failpoint.Name) {
			if name == failpoint.TxnBegun {
				locked.Store(true)
			}
		})
		s := c.connect(plainPort, 2)
		readAll := func(x, y string) {
			for _, lines := range readsOfTwo(x, y) {
				if got := s.pipeline(lines...)[len(lines)-1]; len(got.Items) != 2 {
					t.Errorf("%q returned %s", lines, got)
				}
			}
		}
		s.want("SET "+low+" v", "OK", "SET "+high+" v", "OK")
		readAll(low+"absent", high+"absent")
		for node := range c.Servers {
			defer c.keepWriting(node, "INCR "+low+"busy")()
			defer c.keepWriting(node, "INCR "+high+"busy")()
		}
		readAll(low, high)
		readAll(low, high+"absent")
		readAll(low+"busy", high)
		if locked.Load() {
			t.Error("a read took locks although no more than one of its slots was changing")
		}
		for !locked.Load() && !t.Failed() {
			readAll(low+"busy", high+"busy")
		}
	})
}

func TestRP5_AReadOfMoreKeysThanCanBeLocked(t *testing.T) {
	withFailpoints(t, func(t *testing.T, c *cluster, _ *failpoint.Set) {
		s := c.connect(plainPort, 2)
		cold := slices.Concat(s.fill(low, 600), s.fill(high, 600))
		mget := "MGET " + low + " " + high + " " + lower + "absent " + strings.Join(cold, " ")
		defer c.keepWriting(0, "MSET "+low+" $n "+high+" $n")()
		for range 3 {
			got := s.do(mget)
			if len(got.Items) != 3+len(cold) || got.Items[0].String() != got.Items[1].String() || got.Items[3].Text != "v" {
				t.Errorf("MGET returned %.200s", got)
			}
		}
	})
}

// The executor takes 1,024 operations at a time, so the two ends of each MGET are read in different batches.
func TestRP5_AReadOfOneSlotThatSpansBatches(t *testing.T) {
	withFailpoints(t, func(t *testing.T, c *cluster, _ *failpoint.Set) {
		s, filler := c.connect(plainPort, 2), low+"filler"
		s.want("SET "+filler+" v", "OK")
		defer c.keepWriting(0, "MSET "+low+"x $n "+low+"y $n")()
		mget := func(fillers int) string {
			return "MGET " + low + "x" + strings.Repeat(" "+filler, fillers) + " " + low + "y"
		}
		for _, lines := range slices.Repeat([][]string{{mget(1100)}, {mget(900), mget(200)}}, 3) {
			for _, got := range s.pipeline(lines...) {
				if len(got.Items) == 0 || got.Items[0].String() != got.Items[len(got.Items)-1].String() {
					t.Errorf("an MGET of %d keys returned two states, or an error: %.100s", len(got.Items), got)
				}
			}
		}
	})
}

func TestRP5_AWriteOverTheLimitIsRefusedAsAWhole(t *testing.T) {
	withNode(t, func(t *testing.T, c *cluster) {
		const refusal = "TOOLARGE too many keys"
		for _, prefix := range []string{"k", low} {
			var keys []string
			for i := range 32_500 {
				keys = append(keys, prefix+strconv.Itoa(i))
			}
			list := func(n int) string { return strings.Join(keys[:n], " ") }
			pairs := func(n int) string { return strings.Join(keys[:n], " v ") + " v" }
			c.connect(plainPort, 0).want(
				"MSET "+pairs(32_500), refusal, "MSETNX "+pairs(16_250), refusal, "DBSIZE", "0",
				"MSETNX "+pairs(10_000), "1", "MSET "+pairs(17_000), "OK",
				"DEL "+list(32_500), refusal,
				"MULTI", "OK", "UNLINK "+list(32_500), "QUEUED", "EXEC", refusal,
				"MULTI", "OK", "EXISTS "+list(32_500), "QUEUED", "EXEC", "[17000]",
				"DEL "+list(17_000), "17000", "DBSIZE", "0",
			)
		}
		c.wantNoMemoryHeld()
	})
}

func TestADeleteIsNotLimitedByTheSizeOfItsValues(t *testing.T) {
	withNode(t, func(t *testing.T, c *cluster) {
		s, del := c.connect(plainPort, 0), "DEL absent"
		for i := range 9 { // a transaction reads at most 8 MiB
			key := "k" + strconv.Itoa(i)
			s.want("SETRANGE "+key+" 1048575 x", "1048576")
			del += " " + key
		}
		s.want(del, "9")
	})
}

func TestRP3_ACommittedTransactionIsNotToBeRetried(t *testing.T) {
	withFailpoints(t, func(t *testing.T, c *cluster, points *failpoint.Set) {
		s := c.connect(plainPort, 0)
		for _, pairs := range [][]string{
			{"MSET " + low + " 1 " + high + " 1", "OUTCOMEUNKNOWN"},
			{"MULTI", "OK", "INCR " + low, "QUEUED", "INCR " + high, "QUEUED", "EXEC", "OUTCOMEUNKNOWN"},
			{"MULTI", "OK", "APPEND " + low + " 0", "QUEUED", "APPEND " + high + " 0", "QUEUED", "EXEC", "OUTCOMEUNKNOWN"},
		} {
			points.Hook(func(name failpoint.Name) {
				if name == failpoint.TxnCommitted {
					c.Servers[1].HangLog()
					c.Servers[2].HangLog()
				}
			})
			s.want(pairs...)
			points.Hook(nil)
			c.Servers[1].Unhang()
			c.Servers[2].Unhang()
			c.eventually("the locks are released", func() bool { return s.do("EXISTS "+low+" "+high).Int == 2 })
		}
		s.want("MGET "+low+" "+high, `["20" "20"]`)
	})
}
