package upgrade

import (
	"context"
	"fmt"
	"net"

	"github.com/ringfort/ringfort/tests/harness"
	"github.com/ringfort/ringfort/tests/respclient"
)

// countThroughRedis increments counters in all shards through each node in turn, so that both builds
// forward commands to the other. The pipelines are long enough to be committed in groups.
func (u *upgrade) countThroughRedis(prefix string, names []string) {
	u.t.Helper()
	ctx, cancel := context.WithTimeout(u.t.Context(), stepTimeout)
	defer cancel()
	var commands [][]string
	for i := range 32 {
		key := fmt.Sprint("counted/", prefix, "/", i)
		if i%8 == 0 {
			commands = append(commands, []string{"EVAL", "return redis.call('INCR', KEYS[1])", "1", key})
		} else {
			commands = append(commands, []string{"INCR", key})
		}
	}
	for turn, name := range names {
		raw, err := new(net.Dialer).DialContext(ctx, "tcp", u.Node(name).RedisAddress)
		harness.Check(u.t, err)
		conn := respclient.NewConn(raw)
		replies, err := conn.Pipeline(ctx, commands...)
		conn.Close()
		harness.Check(u.t, err)
		for i, reply := range replies {
			if reply.Int != int64(turn+1) {
				u.t.Fatalf("%v through %s returns %v, want %d", commands[i], name, reply, turn+1)
			}
		}
	}
}
