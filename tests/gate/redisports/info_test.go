package redisports

import (
	"bytes"
	"log/slog"
	"regexp"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	adminv1 "github.com/ringfort/ringfort/api/admin/v1"
	"github.com/ringfort/ringfort/node/nodetest"
	"github.com/ringfort/ringfort/shardmap"
)

// wantLines checks that a reply has a line for each regular expression.
func (s *session) wantLines(request string, patterns ...string) {
	s.t.Helper()
	text := strings.ReplaceAll(s.do(request).Text, "\r", "")
	for _, pattern := range patterns {
		if !regexp.MustCompile("(?m)^" + pattern + "$").MatchString(text) {
			s.t.Errorf("%s has no line %s:\n%s", request, pattern, text)
		}
	}
}

func TestInfoCountsKeys(t *testing.T) {
	withCluster(t, nodetest.Options{Shards: 2}, func(t *testing.T, c *cluster) {
		c.lead(low, 0)
		c.lead(high, 1)
		s := c.connect(plainPort, 2)
		s.want("SET "+low+"1 v", "OK", "SET "+low+"2 v EX 100", "OK", "SET "+high+" v", "OK")
		time.Sleep(time.Second)
		for _, request := range []string{"INFO", "INFO all", "INFO keyspace"} {
			s.wantLines(request, `db0:keys=3,expires=1,avg_ttl=9\d{4}`)
		}
		c.connect(clusterPort, 0).wantLines("INFO", `db0:keys=2,expires=1,avg_ttl=9\d{4}`)
		c.connect(clusterPort, 1).wantLines("INFO", "db0:keys=1,expires=0,avg_ttl=0")
		c.connect(clusterPort, 2).wantLines("INFO", "db0:keys=0,expires=0,avg_ttl=0")

		s.want("FLUSHALL", "OK")
		s.wantLines("INFO", "db0:keys=3,.*")
		time.Sleep(10 * time.Second)
		s.wantLines("INFO", "db0:keys=0,expires=0,avg_ttl=0")
	})
}

func TestInfoShowsTheKeyCountOnlyToUsersWhoMayReadAllKeys(t *testing.T) {
	withSecureCluster(t, 1, func(t *testing.T, c *cluster) {
		c.withCertificate("root", plainPort, 0).want("SET b/k 1", "OK")
		c.logIn(nil, "reader", plainPort, 0).wantLines("INFO", "db0:keys=1,.*")
		// Clients send INFO when they connect, so it must not look like a missing permission either.
		for _, mode := range []adminv1.AccessMode{adminv1.AccessMode_ACCESS_MODE_REPORT, adminv1.AccessMode_ACCESS_MODE_ENFORCE} {
			c.Access.Mode = mode
			c.StoreAccess()
			time.Sleep(time.Minute)
			c.Audit.Take()
			if text := c.withCertificate("limited", plainPort, 0).do("INFO all").Text; !strings.HasSuffix(text, "# Keyspace\r\n") {
				t.Errorf("%v: INFO ends with %q", mode, text[max(0, len(text)-60):])
			}
			lines := c.Audit.Take()
			held, err := adminv1.NewAdminClient(c.ConnAs(nodetest.Root, c.leader(shardmap.SystemShard))).GetAccess(t.Context(), &adminv1.GetAccessRequest{})
			if c.must(err); len(lines) > 0 || len(held.Refusals) > 0 {
				t.Errorf("%v: the audit log has %v, and the refusals are %v", mode, lines, held.Refusals)
			}
		}
	})
}

func TestInfoHasCommandAndErrorStatistics(t *testing.T) {
	withNode(t, func(t *testing.T, c *cluster) {
		s := c.connect(plainPort, 0)
		c.Servers[0].HangLog()
		written := s.start("SET k v", "OK")
		time.Sleep(30 * time.Millisecond)
		c.Servers[0].Unhang()
		written()
		s.want("GET k", `"v"`, "MGET {k}a k {k}b", `[(nil) "v" (nil)]`, "GET", "ERR", "INCR k", "ERR", "PFADD l v", "UNSUPPORTED",
			"EVAL return(redis.error_reply('SECRET\\32value')) 0", "SECRET")
		s.wantLines("INFO all",
			`cmdstat_set:calls=1,usec=3\d{4},usec_per_call=3\d{4}\.00,rejected_calls=0,failed_calls=0`,
			"cmdstat_get:calls=1,.*,rejected_calls=1,failed_calls=0", "cmdstat_incr:calls=1,.*,rejected_calls=0,failed_calls=1",
			"cmdstat_eval:calls=1,.*,failed_calls=1", "total_commands_processed:5", "keyspace_hits:2", "keyspace_misses:2",
			"errorstat_ERR:count=2", "errorstat_UNSUPPORTED:count=1", "errorstat_OTHER:count=1", "total_error_replies:4")
		s.want("LLEN k", "WRONGTYPE", "XPENDING x g", "NOGROUP")
		s.wantLines("INFO errorstats", "errorstat_WRONGTYPE:count=1", "errorstat_NOGROUP:count=1")
		s.want("CONFIG RESETSTAT", "OK")
		s.wantLines("INFO", "total_commands_processed:1", "keyspace_hits:0", "total_error_replies:0")
	})
}

func TestClientInfoHasTheFieldsOfRedis(t *testing.T) {
	const fields = "id addr laddr fd name age idle flags db sub psub ssub multi qbuf qbuf-free argv-mem multi-mem rbs rbp obl oll omem tot-mem " +
		"events cmd user redir resp lib-name lib-ver"
	withNode(t, func(t *testing.T, c *cluster) {
		c.connect(plainPort, 0).wantLines("CLIENT INFO", strings.ReplaceAll(fields, " ", `=\S* `)+"=", ".* resp=2 .*")
	})
}

type logBuffer struct {
	sync.Mutex
	text bytes.Buffer
}

func (b *logBuffer) Write(line []byte) (int, error) {
	b.Lock()
	defer b.Unlock()
	return b.text.Write(line)
}

func (b *logBuffer) count(phrase string) int {
	b.Lock()
	defer b.Unlock()
	return strings.Count(b.text.String(), phrase)
}

func TestMissingFeaturesHaveTheirOwnErrorCodeAndAreLogged(t *testing.T) {
	var log logBuffer
	withCluster(t, nodetest.Options{Nodes: 1, Logger: slog.New(slog.NewTextHandler(&log, nil))}, func(t *testing.T, c *cluster) {
		s := c.connect(plainPort, 0)
		for minute := 1; minute <= 2; minute++ {
			s.want("PFADD jobs "+strconv.Itoa(minute), "UNSUPPORTED", "EVAL return(redis.call('PFCOUNT',KEYS[1])) 1 jobs", "UNSUPPORTED")
			if n := log.count("feature=HyperLogLogs"); n != minute {
				t.Errorf("after %d minutes the log has %d warnings", minute, n)
			}
			time.Sleep(time.Minute)
		}
		s.want("EVAL return(redis.call('RANDOMKEY')) 0", "UNSUPPORTED", "EVAL return(redis.call('PFADD','k')) 0", "UNSUPPORTED",
			"EVAL return(coroutine.wrap(1)) 0", "UNSUPPORTED", "FCALL f 0", "UNSUPPORTED", "NOSUCH", "ERR unknown command")
	})
}

func TestInfoHasTheFieldsOfDashboards(t *testing.T) {
	withCluster(t, nodetest.Options{Shards: 1}, func(t *testing.T, c *cluster) {
		c.connect(plainPort, 0).wantLines("INFO", "uptime_in_days:0", `used_memory_human:\d+\.\d\dM`)
	})
}

func TestMemoryUsageGrowsWithTheKey(t *testing.T) {
	withCluster(t, nodetest.Options{Shards: 1}, func(t *testing.T, c *cluster) {
		s := c.connect(plainPort, 0)
		s.do("SET key value")
		s.do("RPUSH short a")
		s.do("RPUSH long a b c")
		usage := func(args string) int {
			return int(s.do("MEMORY USAGE " + args).Int)
		}
		if text, short, long := usage("key SAMPLES 0"), usage("short"), usage("long"); text != 8 || short <= 0 || long <= short {
			t.Errorf("a string takes %d bytes, a short list %d, and a long one %d", text, short, long)
		}
	})
}
