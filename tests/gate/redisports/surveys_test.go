package redisports

import (
	"fmt"
	"testing"

	"github.com/ringfort/ringfort/node/nodetest"
	"github.com/ringfort/ringfort/node/ports/resp"
)

// scanLoop runs a statement for each key that SCAN finds with some options, and returns the number of keys.
func scanLoop(options, statement string) string {
	return "local at, n = 0, 0 repeat local page = redis.call('SCAN', at, " + options + ") at = tonumber(page[1]) " +
		"for _, key in ipairs(page[2]) do " + statement + " n = n + 1 end until at == 0 return n"
}

func TestAScriptDeletesWhatScanFinds(t *testing.T) {
	const n = resp.MaxScanPage + 50
	withCluster(t, nodetest.Options{}, func(t *testing.T, c *cluster) {
		s := c.connect(plainPort, 0)
		s.want("SELECT 2", "OK", "SET wp:users:1 v", "OK")
		for _, group := range []string{"wp:posts:", "{wp}:posts:"} { // the cursors within a slot are large numbers
			s.addAll("MSET", formatted(group+"%d v", n))
			s.want(evalOf(scanLoop("'MATCH', '"+group+"*'", "redis.call('DEL', key)"), "0"), fmt.Sprint(n), "KEYS *", `["wp:users:1"]`)
		}
		c.wantNoMemoryHeld()
	})
}

func TestAScanContinuesInAnotherScript(t *testing.T) {
	step := "local page = redis.call('SCAN', ARGV[1], 'COUNT', 10) if #page[2] > 0 then redis.call('UNLINK', unpack(page[2])) end return page"
	withNode(t, func(t *testing.T, c *cluster) {
		s, pages := c.connect(plainPort, 0), 1
		s.fill("k", 100)
		for at := s.do(evalOf(step, "0 0")).Items[0].Text; at != "0"; pages++ {
			at = s.do(evalOf(step, "0 "+at)).Items[0].Text
		}
		if s.want("DBSIZE", "0"); pages < 10 {
			t.Errorf("100 keys came in %d pages of 10", pages)
		}
	})
}

func TestSurveysShowTheChangesOfTheirScriptOrTransaction(t *testing.T) {
	withNode(t, func(t *testing.T, c *cluster) {
		s := c.connect(plainPort, 0)
		s.fill("k", 30)
		const changes = "redis.call('DEL', 'k0', 'k1') redis.call('SADD', 'k1', 1) redis.call('SADD', 'knew', 1) redis.call('SET', 'k2', 2) "
		s.want(evalOf(changes+scanLoop("'COUNT', 3, 'TYPE', 'set'", ""), "0"), "2")
		s.want(evalOf(changes+scanLoop("'COUNT', 3, 'TYPE', 'string'", ""), "0"), "28")
		s.want("FLUSHDB", "OK", "MSET a v b v", "OK")
		s.want("MULTI", "OK", "DEL a", "QUEUED", "KEYS *", "QUEUED", "DBSIZE", "QUEUED", "RPUSH c v", "QUEUED", "SET d v", "QUEUED",
			"SCAN 0 MATCH c*", "QUEUED", "DBSIZE", "QUEUED", "EXEC", `[1 ["b"] 1 1 OK ["0" ["c"]] 3]`)
		s.want("MULTI", "OK", "INFO cluster", "QUEUED", "EXEC", `["# Cluster\r\ncluster_enabled:0\r\n"]`)
		if reply := s.pipeline("MULTI", "SCAN x", "INCR n", "EXEC")[3]; len(reply.Items) != 2 || reply.Items[0].Text != "ERR invalid cursor" {
			t.Errorf("a malformed SCAN must fail alone, but EXEC returned %v", reply)
		}
		s.want("MULTI", "OK", "FLUSHDB", "ERR Command not allowed inside a transaction: send FLUSHDB outside MULTI", "EXEC", "EXECABORT", "DBSIZE", "4")
		c.wantNoMemoryHeld()
	})
}

func TestASurveyWithoutPermissionDiscardsItsTransaction(t *testing.T) {
	withSecureCluster(t, 1, func(t *testing.T, c *cluster) {
		s := c.withCertificate("limited", plainPort, 0)
		for _, survey := range []string{"KEYS *", "SCAN 0", "DBSIZE"} {
			s.want("MULTI", "OK", "SET a/k v", "QUEUED", survey, "QUEUED", "EXEC", "NOPERM", "EXISTS a/k", "0")
		}
		s.want(evalOf("redis.call('SET', 'a/k', 1) return redis.pcall('SCAN', 0)", "0"), "NOPERM", "EXISTS a/k", "0")
		s.want(evalOf("return redis.call('SCAN', 0, 'MATCH', 'a/*')", "0"), `["0" []]`)
	})
}
