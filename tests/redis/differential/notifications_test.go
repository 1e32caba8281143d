package differential

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/ringfort/ringfort/tests/harness"
	"github.com/ringfort/ringfort/tests/redis/internal/testbed"
)

// removals are sequences of commands after which both servers have sent the same del and expired events. All
// keys share a slot, which orders their events. The command AWAIT waits until the key has expired.
var removals = []string{
	"DEL {k}; SET {k} v; SET {k} w; DEL {k} {k}2",
	"MSET {k} v {k}2 v; UNLINK {k} {k}2",
	"SET {k} v; GETDEL {k}; GETDEL {k}",
	"SET {k} v; EXPIRE {k} 0; EXPIRE {k} 0",
	"SET {k} v; EXPIREAT {k} -1",
	"SET {k} v PX 20; AWAIT {k}; DEL {k}",
	"SET {k} v PX 20; AWAIT {k}; SET {k} w; DEL {k}",
	"HSET {k} f v; PEXPIRE {k} 20; AWAIT {k}; SADD {k} m; DEL {k}",
	"HSET {k} f v g w; HDEL {k} f; HDEL {k} g",
	"RPUSH {k} a b; LTRIM {k} 1 0",
	"RPUSH {k} a; LMOVE {k} {k}2 LEFT LEFT; BLPOP {k}2 1",
	"SADD {k} m; SMOVE {k} {k}2 m; SPOP {k}2",
	"ZADD {k} 1 m; ZREMRANGEBYSCORE {k} 0 1; ZPOPMIN {k}",
	"XADD {k} 1 f v; XDEL {k} 1; DEL {k}",
	"SET {k} v; SUNIONSTORE {k} {k}2; SUNIONSTORE {k} {k}2",
	"SET {k} v; ZUNIONSTORE {k} 1 {k}2; ZUNIONSTORE {k} 1 {k}2",
	"SET {k} v; BITOP OR {k} {k}2",
	"SET {k} v; MULTI; DEL {k}; DEL {k}2; EXEC",
	"SET {k} v; EVAL redis.call('DEL',KEYS[1],KEYS[2]) 2 {k} {k}2",
	"SELECT 7; SET {k} v; DEL {k}; SELECT 0",
}

func TestNotificationsMatchRedis(t *testing.T) {
	ringfort, redis := testbed.StartRingfort(t, false), testbed.StartRedis(t)
	for _, protocol := range []int{2, 3} {
		open := func(network, address string) *conn {
			c, err := dial(network, address, protocol)
			harness.Check(t, err)
			t.Cleanup(func() { _ = c.Close() })
			return c
		}
		got := notificationsOf(t, open("tcp", ringfort.Nodes[0].RedisAddress), open("tcp", ringfort.Nodes[1].RedisAddress))
		want := notificationsOf(t, open("unix", redis), open("unix", redis))
		for i, commands := range removals {
			if !slices.Equal(got[i], want[i]) {
				t.Errorf("RESP%d: %s\ngot  %q\nwant %q", protocol, commands, got[i], want[i])
			}
		}
	}
}

// notificationsOf returns the messages for each of removals, followed by the setting as the server shows it.
func notificationsOf(t *testing.T, writer, subscriber *conn) (all [][]string) {
	do := func(c *conn, line string) reply {
		r, err := c.do(strings.Fields(line)...)
		if err != nil || r.isError() {
			t.Fatalf("%s: %v, %v", line, r, err)
		}
		return r
	}
	do(writer, "CONFIG SET notify-keyspace-events EKxg")
	do(subscriber, "PSUBSCRIBE __key*")
	for i, commands := range removals {
		end := fmt.Sprint("{k}end", i)
		for line := range strings.SplitSeq(commands+"; SET "+end+" v; DEL "+end, "; ") {
			if key, waits := strings.CutPrefix(line, "AWAIT "); waits {
				harness.Eventually(t, key+" has expired", exchangeTimeout, func() bool { return do(writer, "EXISTS "+key).text == "0" })
			} else {
				do(writer, line)
			}
		}
		all = append(all, append(subscriber.removalsUntil(t, end), do(writer, "CONFIG GET notify-keyspace-events").raw))
	}
	return all
}

// removalsUntil returns the messages about del and expired, up to those about a key.
func (c *conn) removalsUntil(t *testing.T, end string) (messages []string) {
	harness.Check(t, c.SetDeadline(time.Now().Add(exchangeTimeout)))
	for {
		r, err := readReply(c.in)
		harness.Check(t, err)
		channel, payload := r.items[2].text, r.items[3].text
		if payload == end {
			return messages
		}
		if event := payload + channel; strings.HasPrefix(event, "del") || strings.HasPrefix(event, "expired") ||
			strings.HasSuffix(event, ":del") || strings.HasSuffix(event, ":expired") {
			messages = append(messages, r.raw)
		}
	}
}
