package redisports

import (
	"math/rand/v2"
	"runtime/debug"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	adminv1 "github.com/ringfort/ringfort/api/admin/v1"
	"github.com/ringfort/ringfort/internal/collection"
	"github.com/ringfort/ringfort/internal/testing/quotafs"
	"github.com/ringfort/ringfort/internal/testing/testtier"
	"github.com/ringfort/ringfort/node/config"
	"github.com/ringfort/ringfort/node/nodetest"
	"github.com/ringfort/ringfort/shardmap"
	"github.com/ringfort/ringfort/tests/respclient"
)

// largestElement leaves room for a position, a short field or the ID of a stream entry.
func largestElement() string { return strings.Repeat("e", collection.MaxElementBytes-32) }

func hasElement(reply respclient.Reply, element string) bool {
	return reply.Text == element || slices.ContainsFunc(reply.Items, func(item respclient.Reply) bool { return hasElement(item, element) })
}

// wantElement checks that each reply has an element. A line may be a pipeline, of which the last reply counts.
func (s *session) wantElement(element string, lines ...string) {
	s.t.Helper()
	for _, line := range lines {
		replies := s.pipeline(strings.Split(line, "; ")...)
		if last := replies[len(replies)-1]; !hasElement(last, element) {
			s.t.Errorf("%.80s: got %.300s", line, last)
		}
	}
}

// The keys foo and bar are in different shards.
var largeElementCases = map[string]func(c *cluster, s *session, e string){
	"pop": func(c *cluster, s *session, e string) {
		wait := c.connect(plainPort, 0).start("BRPOP foo bar 0", `["foo" "`+e+`"]`)
		time.Sleep(time.Second)
		s.wantCode("", "LPUSH foo "+e)
		wait()
	},
	"list": func(_ *cluster, s *session, e string) {
		s.wantCode("", "RPUSH foo "+e+" gap", "RPUSH foo "+e, "LREM foo 1 gap")
		s.wantElement(e, "LRANGE foo 0 -1", "BLMOVE foo bar LEFT LEFT 1", "LMPOP 2 foo bar LEFT")
		s.wantCode("", "RENAME bar foo")
		s.wantElement(e, evalOf("local job = redis.call('LPOP', KEYS[1]) redis.call('RPUSH', KEYS[2], job) return job", "2 foo bar"), "MULTI; LPOP bar; EXEC")
	},
	"hash": func(_ *cluster, s *session, e string) {
		s.wantCode("", "MULTI", "ZADD bar 1 tag", "HSET foo tag "+e, "EXEC", "MEMORY USAGE foo")
		s.wantElement(e, "HSCAN foo 0", "HRANDFIELD foo 1 WITHVALUES", "MULTI; HGET foo tag; ZCARD bar; EXEC", "MULTI; HGET foo tag; ZREM bar tag; HDEL foo tag; EXEC")
	},
	"stream": func(_ *cluster, s *session, e string) {
		s.wantCode("", "XADD foo 1 f "+e, "XADD foo 2 f "+e, "XGROUP CREATE foo g 0", "XGROUP CREATE bar g 0 MKSTREAM")
		s.wantElement(e, "XREADGROUP GROUP g c BLOCK 1 STREAMS foo >", "XREADGROUP GROUP g c STREAMS foo bar > >")
		s.wantElement(e, "XREADGROUP GROUP g c STREAMS foo 0", "XAUTOCLAIM foo g d 0 0", "XINFO STREAM foo")
		s.want("XTRIM foo MAXLEN 1", "1", "DEL foo bar", "2")
	},
	"reserved job": func(_ *cluster, s *session, e string) { // as Laravel reserves, retries and finishes it
		job := func(tries string) string { return `{"data":"\"` + e[100:] + `\"\/","tries":` + tries + `}` }
		reserve := evalOf("local old = redis.call('LPOP', KEYS[1]) local job = cjson.decode(old) job.tries = job.tries + 1 "+
			"local new = cjson.encode(job) redis.call('ZADD', KEYS[2], job.tries, new) return {old, new}", "2 foo bar")
		retry := evalOf("local due = redis.call('ZRANGEBYSCORE', KEYS[2], 0, 1) redis.call('ZREMRANGEBYRANK', KEYS[2], 0, #due - 1) "+
			"redis.call('RPUSH', KEYS[1], unpack(due)) return due", "2 foo bar")
		s.wantCode("", "RPUSH foo "+job("0"), "RPUSH foo "+job("5"), "RPUSH foo "+job("7"))
		s.wantElement(job("1"), reserve)
		s.wantElement(job("6"), reserve)
		s.wantElement(job("1"), retry)
		s.wantElement(job("6"), "ZSCAN bar 0")
		s.wantCode("", "COPY bar copy", "ZREM bar "+job("6"), "DEL foo")
		s.wantElement(job("6"), "BZPOPMIN copy 1")
	},
	"members": func(_ *cluster, s *session, e string) {
		member := e[:collection.MaxNameBytes]
		s.wantCode("TOOLARGE", "SADD foo e"+member)
		s.wantCode("", "SADD foo "+member, "SMOVE foo bar "+member, "ZADD foo 1 "+member)
		s.wantElement(member, "SPOP bar", "BZPOPMIN foo 1")
	},
}

func TestTheLargestElementCanBeUsed(t *testing.T) {
	testtier.Require(t, testtier.Soak)
	// The race detector multiplies the heap, garbage included, which would take more than 20 GB.
	defer debug.SetGCPercent(debug.SetGCPercent(10))
	for name, run := range largeElementCases {
		t.Run(name, func(t *testing.T) {
			withCluster(t, nodetest.Options{Shards: 2}, func(_ *testing.T, c *cluster) {
				c.lead("foo", 1)
				c.lead("bar", 2)
				s := c.connect(plainPort, 0)
				run(c, s, largestElement())
				s.want("EXISTS foo bar", "0")
				c.wantNoMemoryHeld()
			})
		})
	}
}

func TestTheLimitOfAnElement(t *testing.T) {
	for name, row := range map[string]struct {
		valueBytes int
		memory     int64
		limit      int
		flag       string
	}{
		"lowered":       {1000, 512 * mib, 1000, "--max-value-bytes"},
		"little memory": {mib, 76 * mib, 2 * mib, "--max-client-memory"},
	} {
		options := nodetest.Options{Nodes: 1, Configure: func(_ int, c *config.Config) {
			c.MaxValueBytes, c.MaxClientMemory = row.valueBytes, row.memory
		}}
		withCluster(t, options, func(t *testing.T, c *cluster) {
			s, e := c.connect(plainPort, 0), strings.Repeat("e", row.limit)
			for _, line := range []string{"RPUSH foo e" + e, evalOf("redis.call('RPUSH', KEYS[1], ARGV[1])", "1 foo e"+e)} {
				if reply := s.do(line); reply.Code() != "TOOLARGE" || !strings.Contains(reply.Text, row.flag) {
					t.Errorf("%s: got %v", name, reply)
				}
			}
			s.wantCode("", "RPUSH foo "+e+" gap "+e, "LREM foo 1 gap")
			s.wantElement(e, "LMOVE foo bar LEFT LEFT")
		})
	}
}

func TestTheRefusalOfAMemberNamesItsSize(t *testing.T) {
	withNode(t, func(t *testing.T, c *cluster) {
		s, e := c.connect(plainPort, 0), strings.Repeat("e", 8_000_000)
		for _, line := range []string{"SADD foo " + e, evalOf("redis.call('SADD', KEYS[1], ARGV[1])", "1 foo "+e)} {
			if reply := s.do(line); reply.Code() != "TOOLARGE" || !strings.Contains(reply.Text, "of 8000000 bytes") {
				t.Errorf("%.20s: got %v", line, reply)
			}
		}
	})
}

func TestX5_TheLargestElementSurvivesASnapshotAndALostReply(t *testing.T) {
	testtier.Require(t, testtier.Soak)
	withOutsider(t, func(c *cluster, outsider, leader int) {
		s, e, shard := c.connect(plainPort, leader), largestElement(), c.recordOf("q").Shard
		s.wantCode("", "RPUSH q "+e+" next")
		move := &adminv1.MoveReplicaRequest{Shard: uint64(shard), FromNode: c.id(leader), ToNode: c.id(outsider)}
		_, err := c.adminAt(shardmap.SystemShard).MoveReplica(c.t.Context(), move)
		c.must(err)
		leader, outsider = outsider, leader
		c.eventually("the replica has moved", func() bool {
			_, here := c.Servers[outsider].Node().Store().Group(shard)
			return !here
		})
		c.lead("q", leader) // a new replica starts from a snapshot

		proposed := func() uint64 { return c.Servers[leader].Node().Store().Counters().EntriesProposed }
		before := proposed()
		wait := s.start("LPOP q", `"`+e+`"`)
		for proposed() == before {
			time.Sleep(hop / 5)
		}
		c.withEachPeer(outsider, c.Network.CutBoth)
		time.Sleep(time.Second)
		c.connect(plainPort, leader).want("LLEN q", "1")
		c.Servers[leader].Crash(0, rand.New(rand.NewPCG(1, 1)))
		time.Sleep(12 * time.Second)
		c.withEachPeer(outsider, c.Network.HealBoth)
		wait()
		s.want("LRANGE q 0 -1", `["next"]`)
	})
}

func TestAD2_TheLargestElementLeavesALowDisk(t *testing.T) {
	testtier.Require(t, testtier.Soak)
	var disk *quotafs.FS
	options := nodetest.Options{Nodes: 1, WrapDisk: func(_ int, fs vfs.FS) vfs.FS {
		var err error
		if disk, err = quotafs.New(fs, "/data", 10<<30); err != nil {
			t.Error(err)
		}
		return disk
	}}
	withCluster(t, options, func(_ *testing.T, c *cluster) {
		s, e := c.connect(plainPort, 0), largestElement()
		s.wantCode("", "RPUSH foo "+e, "RPUSH foo "+e)
		disk.FillUp(450 << 20)
		time.Sleep(2 * time.Second)
		s.wantCode("OOM", "RPUSH foo small")
		s.wantElement(e, "LMOVE foo bar LEFT LEFT", "BLPOP bar 1")
		s.want(evalOf("redis.call('SET', KEYS[2], 'done') return redis.call('DEL', KEYS[1])", "2 foo bar"), "1")
	})
}
