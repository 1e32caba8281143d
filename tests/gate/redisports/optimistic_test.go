package redisports

import (
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/ringfort/ringfort/node/nodetest"
	"github.com/ringfort/ringfort/raftstore/state"
	"github.com/ringfort/ringfort/tests/respclient"
)

func TestRP4_ScriptsOnABusyKeyLoseNoUpdateAndStarveNoNode(t *testing.T) {
	const incrementBoth = "redis.call('INCR',KEYS[2]);" + incrementScript
	t.Run("one key", func(t *testing.T) { raceScripts(t, 1, 300, incrementScript+" 1 busy") })
	t.Run("two shards", func(t *testing.T) { raceScripts(t, 2, 150, incrementBoth+" 2 busy "+low) })
}

// raceScripts has all nodes run a script that increments the key "busy", until that reaches total.
func raceScripts(t *testing.T, shards int, total int64, script string) {
	const connections = 4
	withCluster(t, nodetest.Options{Shards: shards}, func(t *testing.T, c *cluster) {
		var (
			mu      sync.Mutex
			results []int64
			wins    [3]int
			running sync.WaitGroup
		)
		// A node that is still looking for the leader would miss the whole race, which lasts 20 ms.
		for node := range wins {
			c.connect(plainPort, node).want("SET busy 0", "OK", "SET "+low+" 0", "OK")
		}
		for i := range len(wins) * connections {
			node := i % len(wins)
			s := c.connect(plainPort, node)
			running.Go(func() {
				for n := int64(0); n < total; {
					replies, err := s.try("EVAL " + script)
					if err != nil || replies[0].Kind != respclient.Int {
						t.Errorf("node %d answered %v, %v", node, replies, err)
						return
					}
					n = replies[0].Int
					mu.Lock()
					results, wins[node] = append(results, n), wins[node]+1
					mu.Unlock()
				}
			})
		}
		running.Wait()
		c.connect(plainPort, 0).want("GET busy", strconv.Quote(strconv.Itoa(len(results))))
		if slices.Sort(results); len(slices.Compact(slices.Clone(results))) != len(results) {
			t.Error("two scripts returned the same number")
		}
		if slices.Min(wins[:]) < int(total/15) {
			t.Errorf("the nodes committed %v scripts", wins)
		}
	})
}

func TestRP4_BitFieldAbortsAWatchIfAnySubcommandChangesItsField(t *testing.T) {
	withNode(t, func(t *testing.T, c *cluster) {
		s := c.connect(plainPort, 0)
		for fields, aborts := range map[string]bool{"INCRBY u8 0 1 INCRBY u8 0 -1": true, "INCRBY u8 0 0 SET u8 0 97": false} {
			replies := s.pipeline("SET k a", "WATCH k", "BITFIELD k "+fields, "MULTI", "SET k b", "EXEC")
			if reply := replies[5]; (len(reply.Items) == 0) != aborts {
				t.Errorf("after %s, EXEC returned %s", fields, reply)
			}
		}
	})
}

func TestRP4_WatchAbortsATransaction(t *testing.T) {
	for _, tags := range [][4]string{{low, low, low, low}, {high, lower, low, "{a}"}} {
		withNode(t, func(t *testing.T, c *cluster) {
			s, other := c.connect(plainPort, 0), c.connect(plainPort, 0)
			k, absent, expiring, out := tags[0]+"k", tags[1]+"absent", tags[2]+"expiring", tags[3]+"out"
			// The first body becomes a single transaction, and the others need a view.
			for _, body := range []string{"SET " + out + " 1", "APPEND " + out + " 1", "GET " + out} {
				for _, change := range []string{"SET " + k + " v", "DEL " + k, "EXPIRE " + k + " 100", "SET " + absent + " v", "GET " + expiring} {
					other.pipeline("SET "+k+" v", "DEL "+absent, "SET "+expiring+" v EX 100")
					if change == "GET "+expiring {
						other.want("PEXPIRE "+expiring+" 500", "1")
					}
					s.want("WATCH "+k+" "+absent+" "+expiring, "OK")
					other.do(change)
					time.Sleep(time.Second)
					s.want("WATCH "+k, "OK", "MULTI", "OK", body, "QUEUED", "EXEC", "(nil)", "EXISTS "+out, "0")
				}
			}
			s.want("WATCH "+k, "OK", "MULTI", "OK", "APPEND "+out+" 1", "QUEUED", "EXEC", "[1]")
		})
	}
}

func TestRP4_ARefusedTransactionWritesNothing(t *testing.T) {
	withNode(t, func(t *testing.T, c *cluster) {
		c.connect(plainPort, 0).want(
			"MULTI", "OK", "SET k v", "QUEUED", "GET", "ERR wrong number", "EXEC", "EXECABORT",
			"MULTI", "OK", "SET k v", "QUEUED", "FLUSHALL", "ERR Command not allowed", "EXEC", "EXECABORT",
			"MULTI", "OK", "SET k v", "QUEUED", "RESET", "RESET", "EXEC", "ERR EXEC without MULTI",
			"EXISTS k", "0",
		)
		c.wantNoMemoryHeld()
	})
}

func TestAViewKeepsTheExpirationTime(t *testing.T) {
	withNode(t, func(t *testing.T, c *cluster) {
		s := c.connect(plainPort, 0)
		s.want("SET {t}a v EX 10", "OK")
		deadline := s.do("PEXPIRETIME {t}a").String()
		time.Sleep(5 * time.Second)
		s.want("APPEND {t}a v", "2", "RENAME {t}a {t}b", "OK", "RENAME {t}b "+low, "OK", "RENAME "+low+" "+high, "OK", "PEXPIRETIME "+high, deadline)
		time.Sleep(5*time.Second + time.Millisecond)
		s.want("GET "+high, "(nil)", "DBSIZE", "0")
	})
}

func TestAViewIsNotRefusedForValuesThatItNeverReads(t *testing.T) {
	withNode(t, func(t *testing.T, c *cluster) {
		s := c.connect(plainPort, 0)
		keys, transaction := "{t}log", []string{"MULTI", "OK", "APPEND {t}log x", "QUEUED"}
		for i := range state.MaxTxnRead>>20 + 1 {
			key := "{t}" + strconv.Itoa(i)
			s.want("SETRANGE "+key+" 1048575 x", "1048576")
			keys, transaction = keys+" "+key, append(transaction, "SET "+key+" small", "QUEUED")
		}
		s.want("EVAL "+incrementScript+" 10 "+keys, "1")
		s.want(append(transaction, "EXEC", "[2"+strings.Repeat(" OK", 9)+"]")...)
	})
}

func TestAViewIsNotRefusedForValuesThatGrowBeforeItCommits(t *testing.T) {
	withNode(t, func(t *testing.T, c *cluster) {
		s, other := c.connect(plainPort, 0), c.connect(plainPort, 0)
		keys := "{t}n {t}last"
		for i := range state.MaxTxnRead >> 20 {
			key := "{t}" + strconv.Itoa(i)
			s.want("SETRANGE "+key+" 1048575 x", "1048576")
			keys += " " + key
		}
		// The script reads exactly the limit, while the write that exceeds it waits for the log.
		c.Servers[0].HangLog()
		grown := other.start("SET {t}last x", "OK")
		time.Sleep(10 * time.Millisecond)
		incremented := s.start("EVAL "+incrementScript+" 10 "+keys, "1")
		time.Sleep(10 * time.Millisecond)
		c.Servers[0].Unhang()
		grown()
		incremented()
	})
}
