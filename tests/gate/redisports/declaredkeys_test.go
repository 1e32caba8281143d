package redisports

import (
	"strings"
	"testing"
)

// django-cacheops passes its prefix, which is empty by default, as the first key.
func TestAScriptMayDeclareAnInvalidKeyThatItDoesNotUse(t *testing.T) {
	withNode(t, func(t *testing.T, c *cluster) {
		s := c.connect(plainPort, 0)
		for _, database := range []string{"0", "1"} {
			for _, invalid := range []string{"", strings.Repeat("x", 5000)} {
				increment := evalOf("return redis.call('INCR', KEYS[2])", "2 "+invalid+" k")
				s.want("SELECT "+database, "OK", "SET k 0", "OK", increment, "1", increment, "2", increment, "3")
				s.want("MULTI", "OK", increment, "QUEUED", "EXEC", "[4]")
				s.want(evalOf("return KEYS[1] == ARGV[1]", "1 "+invalid+" "+invalid), "1")
				s.want(evalOf(writeScript, "1 "+invalid), "ERR a key must have", "GET "+invalid, "ERR a key must have")
			}
		}
	})
}
