package redisports

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/ringfort/ringfort/internal/testing/quotafs"
	"github.com/ringfort/ringfort/node/nodetest"
)

// The replies of commands that do not wait are compared with those of Redis in tests/redis/differential.

func entryOf(stream string, id int) string {
	return fmt.Sprintf(`[[%q [["%d-0" ["f" "v"]]]]]`, stream, id)
}

func (s *session) addEntries(stream string, n int) {
	s.t.Helper()
	s.wantCode("", evalOf(fmt.Sprintf("for i=1,%d do redis.call('XADD',KEYS[1],i,'f','v') end", n), "1 "+stream))
}

func TestBlockedConsumers(t *testing.T) {
	withCluster(t, nodetest.Options{Shards: 2}, func(t *testing.T, c *cluster) {
		s := c.connect(plainPort, 0)
		s.wantCode("", "SELECT 3", "XGROUP CREATE bar g $ MKSTREAM")
		for _, row := range [][2]string{
			{"XADD foo 2 f v", entryOf("foo", 2)},
			{"XGROUP SETID foo g 0", entryOf("foo", 1)},
			{"XGROUP CREATE foo other 0", "(nil)"},
			{"XGROUP DESTROY foo g", "NOGROUP the consumer group this client was blocked on"},
			{"DEL foo", "UNBLOCKED"},
			{"SET foo text", "UNBLOCKED"},
			{"PEXPIRE foo 100", "UNBLOCKED"},
			{"RENAME foo {foo}2", "UNBLOCKED"},
		} {
			s.wantCode("", "DEL foo", "XADD foo 1 f v", "XGROUP CREATE foo g $")
			wait := c.park(1, "SELECT 3", "OK", "XREADGROUP GROUP g a BLOCK 5000 STREAMS bar foo > >", row[1])
			s.wantCode("", row[0])
			wait()
		}
		s.want("XADD bar 1 f v", `"1-0"`, "XREADGROUP GROUP g a BLOCK 0 STREAMS bar foo > >", "NOGROUP No such key 'foo'",
			"XREADGROUP GROUP g a BLOCK 0 STREAMS bar 0", `[["bar" []]]`, "XREADGROUP GROUP g a BLOCK 0 STREAMS bar >", entryOf("bar", 1),
			"COMMAND GETKEYS XGROUP DESTROY k g", `["k"]`, "COMMAND GETKEYS XREADGROUP NOACK GROUP streams streams STREAMS k >", `["k"]`)

		leader := c.leaderOf("foo")
		c.connect(clusterPort, (leader+1)%3).want("XREADGROUP GROUP g a BLOCK 0 STREAMS foo >", movedTo("foo", leader),
			"XINFO GROUPS foo", movedTo("foo", leader), "XREADGROUP GROUP g a STREAMS foo bar > >", "CROSSSLOT")
	})
}

func TestBL1_ABlockedConsumerDoesNotPoll(t *testing.T) {
	withCluster(t, nodetest.Options{Shards: 1, Latency: time.Millisecond}, func(t *testing.T, c *cluster) {
		leader := c.leaderOf("q")
		s := c.connect(plainPort, (leader+1)%3)
		s.wantCode("", "XADD q 1 f v", "XGROUP CREATE q g $")
		store := c.Servers[leader].Node().Store()
		before := store.Counters().ReadsByLeader
		s.want("XREADGROUP GROUP g c BLOCK 1000 STREAMS q >", "(nil)")
		if n := store.Counters().ReadsByLeader - before; n > 20 {
			t.Errorf("waiting for a second took %d reads", n)
		}
	})
}

func TestBL1_BL2_ConsumersWaitInOrderWithoutWriting(t *testing.T) {
	withCluster(t, nodetest.Options{Shards: 1, Latency: time.Millisecond}, func(t *testing.T, c *cluster) {
		s := c.connect(plainPort, 0)
		s.wantCode("", "XADD q 1 f v", "XGROUP CREATE q g $", "XGROUP CREATE q other $")
		var waits []func()
		idle := c.entriesOf(func() {
			for i := range 6 {
				waits = append(waits, c.park(i%3, fmt.Sprintf("XREADGROUP GROUP g c%d BLOCK 0 STREAMS q >", i), entryOf("q", i+2)))
			}
			s.want("XREADGROUP GROUP g late BLOCK 3000 STREAMS q >", "(nil)")
		})
		if idle != 0 {
			t.Errorf("waiting took %d log entries", idle)
		}
		for i, wait := range waits {
			if i == 3 {
				c.lead("q", (c.leaderOf("q")+1)%3)
			}
			other := c.park(1, "XREADGROUP GROUP other c BLOCK 1000 STREAMS q >", entryOf("q", i+2))
			if n := c.entriesOf(func() { s.wantCode("", fmt.Sprintf("XADD q %d f v", i+2)); wait(); other() }); n > 3 {
				t.Errorf("an entry for two groups took %d log entries", n)
			}
		}
	})
}

func TestIdleTimesAdvanceWithoutWrites(t *testing.T) {
	withCluster(t, nodetest.Options{Shards: 1}, func(t *testing.T, c *cluster) {
		s := c.connect(plainPort, (c.leaderOf("q")+1)%3)
		s.wantCode("", "XADD q 1 f v", "XGROUP CREATE q g 0", "XREADGROUP GROUP g a STREAMS q >")
		time.Sleep(5 * time.Second)
		for _, line := range []string{"XPENDING q g - + 1", evalOf("return redis.call('XPENDING','q','g','-','+',1)", "0")} {
			if idle := s.do(line).Items[0].Items[2].Int; idle < 4900 || idle > 5100 {
				t.Errorf("%s: idle for %d ms, want 5000", line, idle)
			}
		}
		s.want("XCLAIM q g b 6000 1 JUSTID", "[]", "XCLAIM q g b 4000 1 JUSTID", `["1-0"]`, "XCLAIM q g c 4000 1 JUSTID", "[]")
	})
}

func TestGroupsFollowTheirStream(t *testing.T) {
	withNode(t, func(t *testing.T, c *cluster) {
		s := c.connect(plainPort, 0)
		s.addEntries("q", 3000)
		s.wantCode("", "XGROUP CREATE q g 0", "XREADGROUP GROUP g a COUNT 1500 STREAMS q >", "XREADGROUP GROUP g b STREAMS q >",
			"XDEL q 7", "XTRIM q MAXLEN 0")
		s.want("XGROUP DELCONSUMER q g a", "1500", "XPENDING q g", `[1500 "1501-0" "3000-0" [["b" "1500"]]]`)
		want := s.do("XINFO STREAM q FULL COUNT 0").String()
		s.wantCode("", "RENAME q {q}2", "COPY {q}2 copy", "RENAME copy moved")
		time.Sleep(time.Minute)
		for _, key := range []string{"{q}2", "moved"} {
			s.want("XINFO STREAM "+key+" FULL COUNT 0", want)
		}
		s.want("MULTI", "OK", "XGROUP DESTROY moved g", "QUEUED", "XGROUP CREATE moved g 0", "QUEUED", "EXEC", "[1 OK]",
			"XINFO CONSUMERS moved g", "[]", "XREADGROUP GROUP g b STREAMS moved 0", `[["moved" []]]`)
	})
}

// withFillableDisk passes a function that fills the node's disk until so many bytes are free.
func withFillableDisk(t *testing.T, test func(s *session, fill func(free int64))) {
	var disk *quotafs.FS
	options := nodetest.Options{Nodes: 1, Shards: 1, WrapDisk: func(_ int, base vfs.FS) vfs.FS {
		var err error
		disk, err = quotafs.New(base, "/data", 300<<20)
		if err != nil {
			t.Error(err)
		}
		return disk
	}}
	withCluster(t, options, func(_ *testing.T, c *cluster) {
		test(c.connect(plainPort, 0), func(free int64) {
			disk.FillUp(free)
			time.Sleep(2 * time.Second)
		})
	})
}

const lowDisk, criticalDisk = 50 << 20, 28 << 20

func TestAD2_ConsumersDrainAFullDisk(t *testing.T) {
	for free, refusal := range map[int64]string{lowDisk: "reads and deletes still work", criticalDisk: "deletes are limited"} {
		withFillableDisk(t, func(s *session, fill func(int64)) {
			s.addEntries("q", 3)
			fill(free)
			if got := s.do("SET k v").String(); !strings.Contains(got, refusal) {
				s.t.Fatalf("with %d free bytes, SET gets %s", free, got)
			}
			s.wantCode("OOM", "XADD q * f v", "XGROUP CREATE new g $ MKSTREAM")
			s.want("XGROUP CREATE q g 0 MKSTREAM", "OK", "XGROUP CREATE q g 0 MKSTREAM", "BUSYGROUP")
			restart := s.pipeline("XGROUP CREATE q g 0 MKSTREAM", "XLEN q", "XREADGROUP GROUP g restarted STREAMS q 0")
			if got := fmt.Sprint(restart); !strings.Contains(got, "BUSYGROUP") || strings.Contains(got, "OOM") {
				s.t.Errorf("with %d free bytes, a restarted worker gets %s", free, got)
			}
			s.wantCode("", "XGROUP CREATECONSUMER q g a", "XREADGROUP GROUP g a COUNT 1 STREAMS q >", "XREADGROUP GROUP g b BLOCK 0 STREAMS q >",
				"XCLAIM q g c 0 1", "XAUTOCLAIM q g c 0 0", "MULTI", "XACK q g 1", "XDEL q 1", "EXEC")
			s.want("XACK q g 2", "1", "XGROUP DELCONSUMER q g c", "1", "XTRIM q MINID 4", "2", "XGROUP DESTROY q g", "1")
		})
	}
}

func TestAD2_AFullDiskBoundsNewGroupsAndConsumers(t *testing.T) {
	withFillableDisk(t, func(s *session, fill func(int64)) {
		s.addEntries("q", 1)
		s.wantCode("", evalOf("for i=1,15 do redis.call('XGROUP','CREATE','q',i,0) end "+
			"for i=1,4095 do redis.call('XGROUP','CREATECONSUMER','q',1,i) end", "1 q"))
		fill(lowDisk)
		s.want("XGROUP CREATE q 16 0", "OK", "XGROUP CREATECONSUMER q 1 4096", "1")
		s.wantCode("OOM", "XGROUP CREATE q 17 0", "XGROUP CREATECONSUMER q 1 4097")
		s.want("XGROUP CREATE q 16 0", "BUSYGROUP", "XGROUP CREATECONSUMER q 1 1", "0", "XREADGROUP GROUP 1 new STREAMS q >", entryOf("q", 1))
	})
}

// withLateRead lets the shard of foo become unreachable while it applies a read of two streams.
func withLateRead(t *testing.T, option string, test func(c *cluster, s *session, read string, heal func())) {
	withCluster(t, nodetest.Options{Nodes: 2, ReplicationFactor: 1, Shards: 2, Latency: hop}, func(t *testing.T, c *cluster) {
		near, far := c.leaderOf("bar"), c.leaderOf("foo")
		if near == far {
			t.Fatal("both streams are on one node")
		}
		s, read := c.connect(plainPort, near), "XREADGROUP GROUP g a COUNT 1 "+option+"STREAMS foo bar > >"
		for _, stream := range []string{"foo", "bar"} {
			s.addEntries(stream, 2)
			s.wantCode("", "XGROUP CREATE "+stream+" g 0")
		}
		// The probe takes two hops, and the read a third.
		time.AfterFunc(3*hop+hop/2, func() { c.withEachPeer(near, c.Network.CutBoth) })
		for id := 1; id <= 2; id++ {
			began := time.Now()
			s.want(read, entryOf("bar", id))
			if took := time.Since(began); took > 2*time.Second {
				t.Errorf("entry %d of the healthy stream took %v", id, took)
			}
		}
		test(c, c.connect(plainPort, near), read, func() {
			c.withEachPeer(near, c.Network.HealBoth)
			time.Sleep(20 * time.Second)
		})
		c.wantNoMemoryHeld()
	})
}

func TestCG4_CG5_ALateStreamDelaysAndLosesNothing(t *testing.T) {
	withLateRead(t, "NOACK BLOCK 0 ", func(_ *cluster, s *session, read string, heal func()) {
		wait := s.start(read, entryOf("foo", 1))
		time.Sleep(10 * time.Second)
		heal()
		wait()
		s.want(read, entryOf("foo", 2))
	})
	withLateRead(t, "", func(_ *cluster, s *session, _ string, heal func()) {
		heal()
		s.want("XREADGROUP GROUP g other STREAMS foo >", entryOf("foo", 2), "XREADGROUP GROUP g a STREAMS foo >", entryOf("foo", 1))
	})
}

func TestCG1_ALateEntryIsNotDeliveredAfterItWasClaimed(t *testing.T) {
	withLateRead(t, "", func(_ *cluster, s *session, read string, heal func()) {
		heal()
		s.want("XCLAIM foo g other 0 1 JUSTID", `["1-0"]`, read, entryOf("foo", 2))
	})
}

func TestCG5_AConsumerLearnsOfMissingEntries(t *testing.T) {
	const lost = "OUTCOMEUNKNOWN an earlier XREADGROUP may have taken entries from 'foo'"
	withLateRead(t, "NOACK BLOCK 1000 ", func(_ *cluster, s *session, read string, _ func()) {
		time.Sleep(315 * time.Second)        // the node gives up
		s.want(read, lost, read, "TRYAGAIN") // the shard of foo is still silent
	})
	withLateRead(t, "", func(_ *cluster, s *session, read string, heal func()) {
		heal()
		time.Sleep(time.Minute) // the node drops the entries
		s.want(read, lost, "XREADGROUP GROUP g a STREAMS foo 0", entryOf("foo", 1), read, entryOf("foo", 2))
	})
}

func TestManyStreamsShareTheirCommits(t *testing.T) {
	withCluster(t, nodetest.Options{Shards: 2, Latency: hop}, func(t *testing.T, c *cluster) {
		const n = 300
		s, streams := c.connect(plainPort, 0), formatted("s%d", n)
		s.wantCode("", evalOf("for _, k in ipairs(KEYS) do redis.call('XADD',k,1,'f','v') redis.call('XGROUP','CREATE',k,'g',0) end",
			fmt.Sprint(n, " ", strings.Join(streams, " "))))
		for _, id := range []string{" >", " 0"} {
			began := time.Now()
			reply := s.do("XREADGROUP GROUP g a STREAMS " + strings.Join(streams, " ") + strings.Repeat(id, n))
			s.wantItems(reply, n)
			trips := int(time.Since(began) / (2 * hop))
			t.Logf("ID%s: %d round trips", id, trips)
			if trips > n/4 {
				t.Error("the streams were not read concurrently")
			}
			for i, item := range reply.Items {
				if "["+item.String()+"]" != entryOf(streams[i], 1) {
					t.Fatalf("item %d is %v", i, item)
				}
			}
		}
	})
}

func TestBL6_ABusyGroupCostsOtherWaitersNothing(t *testing.T) {
	withCluster(t, nodetest.Options{Nodes: 1, Shards: 1}, func(t *testing.T, c *cluster) {
		s, store := c.connect(plainPort, 0), c.Servers[0].Node().Store()
		s.addEntries("q", 20)
		s.wantCode("", append(formatted("XGROUP CREATE q g%d $", 10), "XGROUP CREATE q busy 0")...)
		var waits []func()
		for _, line := range formatted("XREADGROUP GROUP g%d c BLOCK 0 STREAMS q >", 10) {
			waits = append(waits, c.park(0, line, entryOf("q", 21)), c.park(0, "XREAD BLOCK 0 STREAMS q $", entryOf("q", 21)))
		}
		for id := 1; id <= 20; id++ {
			before := store.Counters().ReadsByLeader
			s.wantCode("", "XREADGROUP GROUP busy c COUNT 1 STREAMS q >", fmt.Sprint("XACK q busy ", id), fmt.Sprint("XTRIM q MINID ", id))
			s.want("XREAD BLOCK 10 STREAMS q 20", "(nil)") // a new reader must not wake the others either
			// The first change of a key is always read.
			if n := store.Counters().ReadsByLeader - before; n > 6 && id > 1 {
				t.Fatalf("entry %d took %d reads", id, n)
			}
		}
		s.wantCode("", "XADD q 21 f v")
		for _, wait := range waits {
			wait()
		}
	})
}

// Each stream would get its own copy of the names.
func TestXREADGROUPRefusesLongNamesAtOnce(t *testing.T) {
	withNode(t, func(_ *testing.T, c *cluster) {
		s, long := c.connect(plainPort, 0), strings.Repeat("n", 1025)
		s.want("XGROUP CREATE q g $ MKSTREAM", "OK")
		s.wantCode("TOOLARGE", "XREADGROUP GROUP "+long+" a STREAMS q q > >", "XREADGROUP GROUP g "+long+" BLOCK 100 STREAMS q >")
	})
}
