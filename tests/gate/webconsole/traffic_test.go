package webconsole

import (
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/ringfort/ringfort/internal/database"
	"github.com/ringfort/ringfort/node/config"
	"github.com/ringfort/ringfort/node/nodetest"
	"github.com/ringfort/ringfort/tests/respclient"
)

func TestTrafficNamesDatabasesAndCommands(t *testing.T) {
	const redisAddress = "n1.test:7701"
	o := nodetest.Options{Shards: 1, Latency: time.Millisecond, Configure: func(i int, c *config.Config) {
		if c.SlowRequestThreshold = time.Millisecond; i == 0 {
			c.RedisListen = redisAddress
		}
	}}
	withCluster(t, o, func(t *testing.T, c cluster, b *browser) {
		raw, err := c.Dial(t.Context(), redisAddress)
		must(t, err)
		defer raw.Close()
		conn := respclient.NewConn(raw)
		run := func(command string) {
			_, err := conn.Pipeline(t.Context(), strings.Fields(command))
			must(t, err)
		}
		run("SELECT 7")
		run("HSET myhash f v")
		for range 60 {
			run("HGET myhash f")
			time.Sleep(20 * time.Millisecond)
		}
		time.Sleep(time.Second)
		run("HSET myhash f v")
		run("SET plain \x04hset") // a value that looks like an encoded command
		p := b.open("/ui/traffic").wantText("#hot-keys", "myhash in database 7")
		p.wantText("#slow", "hset myhash in database 7", "hget myhash in database 7", "put plain in database 7")
		if strings.Contains(p.body, database.Marker) {
			p.failf("want no stored key")
		}
		b.open(p.link("myhash")).wantText("#elements", "f v")

		for _, refusal := range []page{
			b.get("/v1/kv/myhash?database=7").want(http.StatusConflict),
			b.send("PUT", "/v1/kv/plain?database=7", "v", "If-None-Match: *").want(http.StatusPreconditionFailed),
		} {
			if strings.Contains(refusal.body, database.Marker) {
				refusal.failf("want no stored key")
			}
		}
	})
}
