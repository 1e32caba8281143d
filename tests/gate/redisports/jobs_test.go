package redisports

import (
	"context"
	"fmt"
	"io"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/ringfort/ringfort/client"
	"github.com/ringfort/ringfort/internal/testing/failpoint"
	"github.com/ringfort/ringfort/internal/testing/testtier"
	"github.com/ringfort/ringfort/node/config"
	"github.com/ringfort/ringfort/node/nodetest"
	"github.com/ringfort/ringfort/shardmap"
	"github.com/ringfort/ringfort/tests/respclient"
)

const rateLimit = "EVAL local\tn=redis.call('INCR',KEYS[1]);redis.call('PEXPIRE',KEYS[1],ARGV[1]);return(n) 1 $key 60000"

// entriesOf returns how many log entries some work takes, including those that follow its replies.
func (c *cluster) entriesOf(work func()) int {
	total := func() (n int) {
		time.Sleep(100 * time.Millisecond)
		for _, s := range c.Servers {
			n += int(s.Node().Store().Counters().EntriesProposed)
		}
		return n
	}
	before := total()
	work()
	return total() - before
}

// forEach repeats the arguments of session.want for each key. $n counts the uses of that key.
func forEach(keys []string, pairs ...string) (all []string) {
	uses := make(map[string]int)
	for _, key := range keys {
		uses[key]++
		for _, text := range pairs {
			all = append(all, strings.ReplaceAll(strings.ReplaceAll(text, "$key", key), "$n", strconv.Itoa(uses[key])))
		}
	}
	return all
}

// numbered returns n keys, which take the prefixes in turn.
func numbered(n int, prefixes ...string) (keys []string) {
	for i := range n {
		keys = append(keys, prefixes[i%len(prefixes)]+strconv.Itoa(i))
	}
	return keys
}

// queueUp sends each pipeline on its session, in order, while the first waits for the log of node 0. The
// others therefore wait for the next group.
func (c *cluster) queueUp(sessions []*session, pipelines [][]string) {
	c.t.Helper()
	c.Servers[0].HangLog()
	var waits []func()
	for i, pairs := range pipelines {
		waits = append(waits, sessions[i].start(pairs...))
		time.Sleep(5 * time.Millisecond)
	}
	c.Servers[0].Unhang()
	for _, wait := range waits {
		wait()
	}
}

func (c *cluster) sendTogether(pipelines ...[]string) {
	c.t.Helper()
	var sessions []*session
	for range pipelines {
		sessions = append(sessions, c.connect(plainPort, 0))
	}
	c.queueUp(sessions, pipelines)
}

func TestGC1_APipelineTakesFewLogEntries(t *testing.T) {
	testtier.Require(t, testtier.Soak)
	withCluster(t, nodetest.Options{Shards: 6}, func(t *testing.T, c *cluster) {
		node := c.leaderOf(low)
		for _, p := range []port{plainPort, clusterPort} {
			s := c.connect(p, node)
			for name, pairs := range map[string][]string{
				"scripts":      {rateLimit, "$n"},
				"transactions": {"MULTI", "OK", "INCR $key", "QUEUED", "EXPIRE $key 60", "QUEUED", "EXEC", "[$n 1]"},
				"appends":      {"APPEND $key x", "$n"},
				"writes":       {"SET $key $n", "OK"},
				"pairs":        {"SET $key $n", "OK", "GET $key", `"$n"`},
			} {
				var keys []string
				for i := 0; len(keys) <= 500; i++ {
					if key := fmt.Sprint(name, p, "-", i); c.recordOf(key).Shard == c.recordOf(low).Shard || p == clusterPort && c.leaderOf(key) == node {
						keys = append(keys, key)
					}
				}
				most := 25
				if name == "transactions" { // these 2,000 requests exceed what a connection collects
					most *= 2
				}
				different := c.entriesOf(func() { s.want(forEach(keys[1:], pairs...)...) })
				same := c.entriesOf(func() { s.want(forEach(slices.Repeat(keys[:1], 500), pairs...)...) })
				t.Logf("port %d: 500 %s take %d entries on different keys and %d on one", p, name, different, same)
				if different > most || same > most {
					t.Errorf("want at most %d", most)
				}
			}
		}
		for _, p := range []port{plainPort, clusterPort} {
			pairs := forEach(numbered(500, low), "SET $key v", "OK", "GET $key", `"v"`)
			if n := c.entriesOf(func() { c.connect(p, node).want(pairs...) }); n > 5 {
				t.Errorf("port %d: 500 pairs with one hash tag take %d entries", p, n)
			}
		}
		c.wantNoMemoryHeld()
	})
}

func TestGC1_ConnectionsShareTheirCommits(t *testing.T) {
	withNode(t, func(t *testing.T, c *cluster) {
		var scripts, writes [][]string
		for i := range 40 {
			scripts = append(scripts, forEach([]string{"hot"}, rateLimit, strconv.Itoa(i+1)))
			writes = append(writes, forEach(numbered(16, low), fmt.Sprint("APPEND $key-", i, " ", i), strconv.Itoa(len(strconv.Itoa(i)))))
		}
		for _, pipelines := range [][][]string{scripts, writes} {
			if n := c.entriesOf(func() { c.sendTogether(pipelines...) }); n > 12 {
				t.Errorf("40 connections with %.20q took %d entries", pipelines[0][0], n)
			}
		}
		s := c.connect(plainPort, 0)
		s.want(forEach(numbered(16, low), "GET $key-39", `"39"`, "EXISTS $key-0 absent", "1")...)
		info := s.do("INFO all").Text
		for _, want := range []string{"cmdstat_eval:calls=40,", "cmdstat_append:calls=640,", "keyspace_hits:32\r", "keyspace_misses:16\r"} {
			if !strings.Contains(info, want) {
				t.Errorf("INFO lacks %q", want)
			}
		}
	})
}

func TestGC1_PipelinesOnBusyKeysLoseNoUpdate(t *testing.T) {
	withCluster(t, nodetest.Options{Nodes: 4}, func(t *testing.T, c *cluster) {
		keys := slices.Concat(numbered(4, low, lower), numbered(4, high))
		var running sync.WaitGroup
		for i := range 8 {
			s := c.connect(plainPort, i/2)
			running.Go(func() {
				for range 3 {
					replies, err := s.try(forEach(keys, []string{rateLimit, "INCR $key"}[i%2])...)
					if err != nil || slices.ContainsFunc(replies, func(r respclient.Reply) bool { return r.Kind != respclient.Int }) {
						t.Errorf("the replies are %v, %v", replies, err)
					}
				}
			})
		}
		running.Wait()
		c.connect(plainPort, 0).want(forEach(keys, "GET $key", `"24"`)...)
	})
}

func TestGC2_ACommandFailsAlone(t *testing.T) {
	small := nodetest.Options{Nodes: 1, Configure: func(_ int, c *config.Config) { c.MaxValueBytes = 1024 }}
	withCluster(t, small, func(t *testing.T, c *cluster) {
		for i, failing := range [][]string{
			{"INCR text", "ERR value is not an integer"},
			{"SET text " + strings.Repeat("x", 1025), "TOOLARGE the value has"},
			{"EVAL redis.call('SET',KEYS[1],1);redis.call('SELECT',1) 1 text", "NODB"},
			{"EVAL return(redis.call('PFADD','text')) 1 declared", "UNSUPPORTED"},
			{"MULTI", "OK", "DEL text", "QUEUED", "GET", "ERR wrong number", "EXEC", "EXECABORT"},
		} {
			keys := numbered(8, fmt.Sprint("{text}", i))
			count := func(owner, want string) []string { return forEach(keys, "APPEND $key"+owner+" x", want) }
			c.sendTogether(
				count("a", "1"), count("b", "1"),
				slices.Concat([]string{"SET text x", "OK"}, count("c", "1"), failing, []string{"GETDEL text", `"x"`}, count("c", "2")),
				count("b", "2"),
			)
		}
		c.wantNoMemoryHeld()
	})
}

func TestGC3_ACommandIsAuthorizedAsItsOwnConnection(t *testing.T) {
	withSecureCluster(t, 1, func(t *testing.T, c *cluster) {
		var sessions []*session
		for _, user := range []string{"root", "root", "reader", "limited"} {
			sessions = append(sessions, c.logIn(nil, user, plainPort, 0))
		}
		c.queueUp(sessions, [][]string{{"APPEND a/k x", "1"}, {"APPEND a/k x", "2"}, {"APPEND a/k x", "NOPERM"}, {"APPEND a/k x", "3"}})

		// On a shared view, this user's GETs would be answered without any read.
		c.logIn(nil, "writer", plainPort, 0).want(forEach(numbered(4, "k"), "SET $key 1", "OK", "GET $key", "NOPERM")...)

		c.Audit.Take()
		keys := numbered(8, "a/")
		sessions[3].want(slices.Concat(forEach(keys, rateLimit, "1"), []string{"SET b/k 1", "NOPERM"}, forEach(keys, rateLimit, "2"))...)
		if lines := c.Audit.Take(); len(lines) != 1 || lines[0].User != "limited" {
			t.Errorf("the audit log has %+v", lines)
		}
	})
}

// The shard checks only the token of a group's first job, which stays valid here.
func TestGC3_ATokenThatIsRevokedDuringAGroupWritesNothing(t *testing.T) {
	withSecureCluster(t, 3, func(t *testing.T, c *cluster) {
		// The controller reaches both nodes, so the revocation is complete before the group times out.
		controller := c.leader(shardmap.SystemShard)
		leader, node := (controller+1)%3, (controller+2)%3
		c.lead("a/k", leader)
		sessions := []*session{c.withCertificate("limited", plainPort, node), c.withCertificate("limited", plainPort, node), c.logIn(nil, "limited", plainPort, node)}
		sessions[0].want("SET a/k x", "OK")

		// The first command has its turn while the others queue up. Only its reply passes the cut.
		c.Network.Cut(leader, node)
		var waits []func()
		for i, pairs := range [][]string{{"EVAL return(1) 1 a/k", "1"}, {"APPEND a/k y", "2"}, {"APPEND a/k z", "NOPERM the token"}} {
			waits = append(waits, sessions[i].start(pairs...))
			time.Sleep(10 * time.Millisecond)
		}
		time.Sleep(100 * time.Millisecond)
		c.Network.Cut(node, leader)
		c.Network.Heal(leader, node)
		waits[0]()
		time.Sleep(10 * time.Millisecond) // the group is now reading its key

		c.Access.Users[2].Tokens = nil
		c.StoreAccess()
		c.Network.Heal(node, leader)
		waits[1]()
		waits[2]()
		sessions[0].want("GET a/k", `"xy"`)
	})
}

func TestGC5_EveryVersionOfAGroupWaitsForCacheLeases(t *testing.T) {
	withNode(t, func(t *testing.T, c *cluster) {
		const leased = low + "leased"
		holder := c.leaseAndFallSilent(leased)
		s := c.connect(plainPort, 0)
		wait := s.start(forEach([]string{low, low, leased, leased}, "APPEND $key x", "$n")...)
		time.Sleep(100 * time.Millisecond)
		c.connect(plainPort, 0).want("EXISTS "+low+" "+leased, "0") // the commands are in one commit, which waits
		wait()
		ctx, cancel := context.WithTimeout(t.Context(), time.Millisecond)
		defer cancel()
		if item, _ := holder.Get(ctx, leased); item.Served.By == client.ServedByLease {
			t.Errorf("the lease still serves %q", item.Value)
		}
		s.want("GET "+leased, `"xx"`)
	})
}

func TestGC4_ALostShardFailsOnlyItsOwnCommands(t *testing.T) {
	for _, tags := range [][2]string{{low, high}, {high, low}} { // the lost shard coordinates, or does not
		withCluster(t, nodetest.Options{Nodes: 2, ReplicationFactor: 1}, func(t *testing.T, c *cluster) {
			healthy, lost := tags[0], tags[1]
			s := c.connect(plainPort, c.leaderOf(healthy))
			s.want("SET "+lost+" v", "OK")
			c.Network.CutBoth(0, 1)
			defer c.Network.HealBoth(0, 1)
			s.want(slices.Concat(
				forEach(numbered(8, healthy), "SET $key v", "OK", "GET $key", `"v"`),
				[]string{"SET " + lost + " w", "OUTCOMEUNKNOWN", "INCR " + healthy, "1"},
			)...)
		})
	}
}

func TestRP3_AGroupInDoubtIsNotRepeated(t *testing.T) {
	withFailpoints(t, func(t *testing.T, c *cluster, _ *failpoint.Set) {
		s, keys := c.connect(plainPort, 0), numbered(8, low)
		c.Servers[1].HangLog()
		c.Servers[2].HangLog()
		s.want(forEach(keys, "INCR $key", "OUTCOMEUNKNOWN", "GET $key", "TRYAGAIN", "PING", "PONG")...)
		c.Servers[1].Unhang()
		c.Servers[2].Unhang()
		c.eventually("the group has committed", func() bool { return s.do("EXISTS "+strings.Join(keys, " ")).Int == 8 })
		s.want(forEach(keys, "GET $key", `"1"`)...)
	})
}

func TestRP2_PipelinedScriptsAreRedirectedOneByOne(t *testing.T) {
	withFailpoints(t, func(t *testing.T, c *cluster, _ *failpoint.Set) {
		here, there := numbered(4, low), numbered(4, high)
		c.connect(clusterPort, 0).want(slices.Concat(
			forEach(here, rateLimit, "1"), forEach(there, rateLimit, movedTo(high, 1)), forEach(here, rateLimit, "2"))...)
		c.connect(clusterPort, 1).want(forEach(there, rateLimit, "1")...)
	})
}

func TestRepliesOfJobsAreChargedOnlyUntilTheyAreSent(t *testing.T) {
	withNode(t, func(t *testing.T, c *cluster) {
		s := c.connect(plainPort, 0)
		s.want("SETRANGE k 1048575 x", "1048576")
		s.send(strings.Repeat(encoded("EVAL "+readScript+" 1 k"), 12))
		_, err := io.CopyN(io.Discard, s.raw, 9*mib)
		c.must(err)
		if held := c.heldBytes(); held > 5*mib {
			t.Errorf("%d bytes are charged for three unread replies", held)
		}
	})
}
