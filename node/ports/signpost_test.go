package ports

import (
	"testing"

	"github.com/ringfort/ringfort/node/config"
	"github.com/ringfort/ringfort/node/ports/wrongport"
)

func TestTheSignpostAllowsForMappedPorts(t *testing.T) {
	for want, cfg := range map[string]config.Config{
		"use port 7801": {RedisClusterListen: "10.0.0.1:7801"},
		"use port 7801, or the port that is mapped to it": {RedisClusterListen: ":7801"},
		"use port 7801 with TLS":                          {RedisClusterListen: "0.0.0.0:1", AdvertiseRedisCluster: "n1.test:7801", Certs: "certs"},
	} {
		ls := Listeners{redisClusterAddress: "n1.test:7801"}
		if got := ls.newSignpost(&cfg, "").Line("HTTP", wrongport.Redis); got != "this is the HTTP port; for Redis, "+want {
			t.Errorf("got %q, want %q", got, want)
		}
	}
}
