package userlimits

import (
	"fmt"
	"net/http"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	adminv1 "github.com/ringfort/ringfort/api/admin/v1"
	kvv1 "github.com/ringfort/ringfort/api/kv/v1"
	"github.com/ringfort/ringfort/internal/clock"
	"github.com/ringfort/ringfort/node/nodetest"
	"github.com/ringfort/ringfort/tests/respclient"
)

const costlyBytes = 100 << 10

var costly = strings.Repeat("v", costlyBytes)

// charged returns the bytes that kvctl clients shows for some requests, on all nodes together.
func (c *cluster) charged(requests func()) (bytes int) {
	const sample = 2 * time.Second
	began := time.Now()
	requests()
	for i := range time.Duration(2) {
		<-time.After(time.Until(began.Add((i + 1) * sample)))
		for _, u := range c.usage() {
			bytes += int(u.BytesPerSecond * sample.Seconds())
		}
	}
	return bytes
}

func (c *cluster) mustRun(commands ...[]string) {
	c.t.Helper()
	for _, reply := range c.pipeline(commands) {
		if reply.Code() != "" {
			c.t.Fatal(reply)
		}
	}
}

func TestUL7_RedisCommandsPayForWhatTheyWrite(t *testing.T) {
	withCluster(t, nodetest.Options{Nodes: 3, Shards: 4}, func(t *testing.T, c *cluster) {
		set, sorted := []string{"SADD", "set"}, []string{"ZADD", "sorted"}
		for i := range 200 {
			member := fmt.Sprintf("%0512d", i)
			set, sorted = append(set, member), append(sorted, "1", member)
		}
		c.charged(func() {
			c.mustRun(set, sorted, []string{"MSET", "a", costly, "b", costly, "c", costly}, []string{"RPUSH", "list", costly, "pivot", costly})
		})
		for _, test := range []struct {
			commands string
			copies   int
		}{
			{"COPY a copy", 1},
			{"RENAME copy elsewhere", 1},
			{"RENAME elsewhere {elsewhere}2", 1},
			{"APPEND a x", 1},
			{"SETRANGE range 102400 x", 1},
			{"SETBIT bits 819200 1", 1},
			{"BITFIELD bits SET u8 0 1", 1},
			{"BITOP NOT inverse bits", 1},
			{"EXPIRE a 1000; EXPIRE b 1000; EXPIRE c 1000", 3},
			{"PERSIST a", 1},
			{"MULTI; EXPIRE a 2000; EXPIRE b 2000; GET c; EXEC", 3},
			{"COPY set set2", 1},
			{"SUNIONSTORE set3 set", 1},
			{"ZRANGESTORE sorted2 sorted 0 -1", 2}, // its commit also names each member to check its score
			{"ZINTERSTORE sorted3 1 sorted", 1},
			{"LINSERT list BEFORE pivot x", 1},
			{"LMOVE list list2 LEFT LEFT", 2}, // with its reply
			{"EVAL redis.call('set','made',string.rep('x',102400)) 0", 1},
			{"COPY a {a}1; COPY a {a}2; COPY a {a}3; COPY a {a}4", 4},
			{"MULTI; COPY a d; COPY a e; EXEC", 2},

			// Nothing is paid twice, or without being written.
			{"SET a " + costly + " XX", 1},
			{"RPUSH list3 " + costly, 1},
			{"EVAL redis.call('set','sent',ARGV[1]) 0 " + costly, 1},
			{"COPY a b", 0},
			{"RENAME set {set}2; EXPIRE sorted 1000; DEL b", 0},
		} {
			var commands [][]string
			for command := range strings.SplitSeq(test.commands, ";") {
				commands = append(commands, strings.Fields(command))
			}
			got, want := c.charged(func() { c.mustRun(commands...) }), test.copies*costlyBytes
			if max(got-want, want-got) > costlyBytes/10 {
				t.Errorf("%.60s cost %d bytes, want about %d", test.commands, got, want)
			}
		}
	})
}

func TestUL7_RenewalsOfLargeValuesAreLimitedOnEveryPort(t *testing.T) {
	withNode(t, func(t *testing.T, c *cluster) {
		c.mustRun([]string{"SET", "k", costly})
		ctx, conn := c.grpc("app")
		kv, send, key := kvv1.NewKVClient(conn), c.http(), []byte("k")
		stream, err := kv.Stream(ctx)
		c.must(err)
		c.must(stream.Send(&kvv1.ClientFrame{Hello: &kvv1.ClientHello{Format: 1}}))
		onStream := func(op *kvv1.Operation) bool {
			c.must(stream.Send(&kvv1.ClientFrame{Operations: []*kvv1.Operation{op}}))
			for {
				frame, err := stream.Recv()
				if c.must(err); len(frame.Answers) > 0 {
					return frame.Answers[0].Error == nil
				}
			}
		}
		const expire = kvv1.OperationKind_OPERATION_KIND_EXPIRE
		guarded := &kvv1.Operation{Kind: kvv1.OperationKind_OPERATION_KIND_TXN, Key: key, Txn: &kvv1.Txn{
			Compares: []*kvv1.Compare{{Kind: kvv1.CompareKind_COMPARE_KIND_PRESENT, Key: key}},
			Then:     []*kvv1.Leaf{{Kind: expire, Key: key}},
		}}
		for name, renew := range map[string]func() bool{
			"redis":   func() bool { return c.pipeline([][]string{{"EXPIRE", "k", "1000"}})[0].Code() == "" },
			"http":    func() bool { return send(http.MethodPatch, "/v1/kv/k?ttl=1h", "") == nil },
			"stream":  func() bool { return onStream(&kvv1.Operation{Kind: expire, Key: key}) },
			"guarded": func() bool { return onStream(guarded) },
			"unary": func() bool {
				_, err := kv.Expire(ctx, &kvv1.ExpireRequest{Key: key})
				return err == nil
			},
		} {
			c.limit(nil)
			c.limit(&adminv1.UserLimits{MaxBandwidth: 1 << 10})
			served := 0
			for served < 20 && renew() {
				served++
			}
			if served == 0 || served > 3 {
				t.Errorf("%s: %d renewals were served", name, served)
			}
			if name != "guarded" && !onStream(guarded) {
				t.Errorf("%s: plain renewals have used up the allowance of locks", name)
			}
		}
	})
}

func TestUL7_APipelineOfCopiesEndsAtTheLimit(t *testing.T) {
	withNode(t, func(t *testing.T, c *cluster) {
		c.mustRun([]string{"SET", "k", costly})
		c.limit(&adminv1.UserLimits{MaxBandwidth: 64 << 10})
		var copies [][]string
		exists := []string{"EXISTS"}
		for i := range 300 {
			copies, exists = append(copies, []string{"COPY", "k", fmt.Sprint(i)}), append(exists, fmt.Sprint(i))
		}
		served := slices.DeleteFunc(c.pipeline(copies), func(r respclient.Reply) bool { return r.Code() == "TRYAGAIN" })
		c.limit(nil)
		stored := c.pipeline([][]string{exists})[0].Int
		if len(served) == 0 || len(served) > 100 || int(stored) != len(served) { // one commit can have many
			t.Errorf("%d copies were served, and %d stored", len(served), stored)
		}
	})
}

func TestUL2_APipelineIsNotRefusedForItsOwnSize(t *testing.T) {
	withNode(t, func(t *testing.T, c *cluster) {
		c.limit(&adminv1.UserLimits{MaxBandwidth: 1 << 10})
		c.mustRun([]string{"APPEND", "a", "x"}, []string{"APPEND", "b", costly[:3500]})
	})
}

// slowClock can delay the next reading of the wall clock.
type slowClock struct {
	clock.Clock
	delay *atomic.Int64
}

func (c slowClock) WallMicros() uint64 {
	time.Sleep(time.Duration(c.delay.Swap(0)))
	return c.Clock.WallMicros()
}

// Computing takes no virtual time, so the script spends its time on reading the clock for EXPIRE.
func TestUL7_ScriptTimeCountsTowardTheRate(t *testing.T) {
	var delay atomic.Int64
	slow := func(int) clock.Clock { return slowClock{clock.NewVirtual(), &delay} }
	withCluster(t, nodetest.Options{Nodes: 1, Shards: 1, Clock: slow}, func(t *testing.T, c *cluster) {
		c.limit(&adminv1.UserLimits{MaxRate: 5})
		conn := respclient.NewConn(c.dial(redisAddress))
		script := []string{"EVAL", "redis.call('expire', 'k', 1)", "0"}
		for _, takes := range []time.Duration{0, 20 * time.Millisecond} {
			synctest.Wait() // so that the script is the next to read the clock
			delay.Store(int64(takes))
			replies, err := conn.Pipeline(t.Context(), script, script)
			c.must(err)
			if replies[0].Code() != "" || strings.Contains(replies[1].Text, "--max-rate") != (takes > 0) {
				t.Errorf("the first script took %v, and the replies are %v", takes, replies)
			}
		}
	})
}
