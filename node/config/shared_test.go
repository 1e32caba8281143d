package config

import (
	"testing"

	"github.com/ringfort/ringfort/shardmap"
)

func TestEachSharedSettingFollowsItsFlag(t *testing.T) {
	flags := map[string]string{
		"balance": "off", "election-timeout": "2s", "max-key-bytes": "64", "max-value-bytes": "4000000", "repair-after": "0s",
		"split-bytes": "2147483648", "split-load": "500", "verify-interval": "1h0m0s", "verify-rate": "1048576", "leader-leases": "on",
		"history-keep": "2h0m0s", "previous-values": "a/,b/", "avoid-slow-nodes": "off", "copysets": "on", "notify-keyspace-events": "gxE",
	}
	for flag, value := range flags {
		c, err := parse(nil, "--"+flag, value)
		if err != nil {
			t.Fatal(err)
		}
		if shared := c.Shared(shardmap.NewestLevel); shared[flag] != value || len(shared) != len(flags) {
			t.Errorf("with --%s %s, the shared settings are %v", flag, value, shared)
		}
	}
}
