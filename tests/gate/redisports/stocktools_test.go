package redisports

import (
	"fmt"
	"testing"
	"time"

	"github.com/ringfort/ringfort/node/nodetest"
	"github.com/ringfort/ringfort/raftstore/state"
)

func TestToolsThatProbeForASentinelFindNoneOnThePlainPort(t *testing.T) {
	withCluster(t, nodetest.Options{Nodes: 1, Configure: withSentinelPort}, func(t *testing.T, c *cluster) {
		const probe, unknown = "SENTINEL masters", "ERR unknown command 'SENTINEL'"
		library, tool, sentinel := c.connect(plainPort, 0), c.connect(plainPort, 0), c.connect(sentinelPort, 0)
		for _, s := range []*session{tool, sentinel} {
			s.want("CLIENT SETNAME redisinsight-common-", "OK")
		}
		c.wantMaster(0, 0)
		tool.want(probe, unknown)
		tool.wantItems(tool.do("SENTINEL get-master-addr-by-name mymaster"), 2) // for a database that was saved as a Sentinel
		library.wantItems(library.do(probe), 1)

		c.set("redis-hide-sentinel", "on")
		library.want(probe, unknown, "SENTINEL myid", unknown)
		sentinel.wantItems(sentinel.do(probe), 1)
	})
}

func TestTheDefaultUserNeedsNoPasswordWithoutCertificates(t *testing.T) {
	withNode(t, func(t *testing.T, c *cluster) {
		const noPassword = "ERR AUTH <password> called without any password configured"
		s := c.connect(plainPort, 0)
		s.want("AUTH default x", "OK", "AUTH x", noPassword, "AUTH other x", noPassword, "SET k v", "OK")
		s.wantItems(s.do("HELLO 2 AUTH default x"), 14)
	})
	withSecureCluster(t, 1, func(t *testing.T, c *cluster) {
		c.anonymous(plainPort, 0).want("AUTH default x", "WRONGPASS", "HELLO 2 AUTH default x", "WRONGPASS", "PING", "NOAUTH")
	})
}

func TestAHugeTTLIsCapped(t *testing.T) {
	withNode(t, func(t *testing.T, c *cluster) {
		s, longest := c.connect(plainPort, 0), fmt.Sprint(int64(state.MaxTTL/time.Second))
		for _, request := range []string{"SET k v EX 9999999999", "SETEX k 9999999999 v", "SET k v EXAT 99999999999", "SET k v PX 9000000000000000000"} {
			s.want(request, "OK", "TTL k", longest, "PERSIST k", "1")
		}
		s.want("EXPIRE k 9999999999", "1", "TTL k", longest, "RPUSH l v", "1", "PEXPIREAT l 9223372036854775807 NX", "1", "TTL l", longest)
		s.want("EXPIRE k 9223372036854775807", "ERR invalid expire time in 'expire' command") // as in Redis
		s.wantLines("INFO limits", "max_ttl_seconds:"+longest, "max_key_bytes:4096")
	})
}
