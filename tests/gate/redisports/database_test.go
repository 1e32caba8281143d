package redisports

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	adminv1 "github.com/ringfort/ringfort/api/admin/v1"
	"github.com/ringfort/ringfort/internal/database"
	"github.com/ringfort/ringfort/node/nodetest"
	"github.com/ringfort/ringfort/raftstore/state"
)

func TestRP6_ARefusedSelectKeepsAConnectionFromAllKeys(t *testing.T) {
	withNode(t, func(t *testing.T, c *cluster) {
		other := c.connect(plainPort, 0)
		other.want("SET {t}a 7", "OK", "SET {t}b 7", "OK")
		expand := strings.NewReplacer(
			"$a2", "{t}c", "$a", "{t}a", "$b", "{t}b", "$slot", fmt.Sprint(slotOf("t")),
			"$read", readScript, "$write", writeScript, "$sha", other.do("SCRIPT LOAD "+readScript).Text,
		)
		// The permission matrix has every command. Its rows for administration and for all users concern no keys.
		for _, p := range []port{plainPort, clusterPort} {
			s := c.connect(p, 0)
			s.want("SELECT 16", "NODB")
			for _, row := range matrix {
				if strings.Contains(row.allowed, "operator") || row.channels {
					continue
				}
				for _, request := range row.requests {
					replies := fmt.Sprint(s.pipeline(strings.Split(expand.Replace(request), " ; ")...))
					if !strings.Contains(replies, "NODB") && !strings.Contains(replies, "cluster support disabled") && request != "INFO keyspace" {
						t.Errorf("%q on port %d was answered with %.200s", request, p, replies)
					}
				}
			}
			s.want("PING", "PONG", "CLIENT SETNAME x", "OK")
		}
		other.want("MGET {t}a {t}b", `["7" "7"]`, "DBSIZE", "2", "TTL {t}a", "-1")
	})
}

func TestRP6_EveryRouteToAnotherDatabaseIsClosed(t *testing.T) {
	const selectInScript = "redis.call('DEL',KEYS[1]);redis.pcall('SELECT',unpack(ARGV));return(redis.pcall('SET',KEYS[1],'8'))"
	withNode(t, func(t *testing.T, c *cluster) {
		for name, exchange := range map[string][]string{
			"pipeline":      {"GET k", `"7"`, "SELECT 16", "NODB", "FLUSHDB", "NODB", "SELECT 0", "OK", "GET k", `"7"`},
			"reset":         {"SELECT -1", "NODB", "DEL k", "NODB", "RESET", "RESET", "GET k", `"7"`},
			"not a number":  {"SELECT cache", "ERR value is not an integer", "DEL k", "NODB"},
			"arity":         {"SELECT 1 2", "ERR wrong number", "DEL k", "NODB", "SELECT 0 0", "ERR wrong number", "DEL k", "NODB"},
			"in MULTI":      {"MULTI", "OK", "DEL k", "QUEUED", "SELECT 1", "NODB", "DEL k", "NODB", "EXEC", "EXECABORT", "DEL k", "NODB"},
			"back in MULTI": {"MULTI", "OK", "SELECT 1", "NODB", "DEL k", "NODB", "SELECT 0", "NODB", "EXEC", "EXECABORT", "DEL k", "NODB"},
			"discarded":     {"SELECT 16", "NODB", "MULTI", "OK", "SELECT 0", "NODB", "DISCARD", "OK", "DEL k", "NODB"},
			"watched":       {"WATCH k", "OK", "SELECT 16", "NODB", "MULTI", "OK", "EXEC", "EXECABORT"},
			"database 0":    {"MULTI", "OK", "SELECT 0", "QUEUED", "GET k", "QUEUED", "EXEC", `[OK "7"]`},
			// As in Redis, a script's SELECT ends with the script.
			"script":          {"EVAL " + selectInScript + " 1 k 1", "NODB", "EVAL " + selectInScript + " 1 k", "NODB", "GET k", `"7"`},
			"script in MULTI": {"MULTI", "OK", "DEL k", "QUEUED", "EVAL " + selectInScript + " 1 k 1", "QUEUED", "EXEC", "NODB"},
			"script on 0":     {"EVAL redis.call('SELECT',0);" + readScript + " 1 k", `"7"`},
			"other commands":  {"COPY k {k}2 DB 16", "NODB", "MOVE k 16", "NODB", "SWAPDB 0 1", "UNSUPPORTED", "DBSIZE", "1"},
		} {
			for _, p := range []port{plainPort, clusterPort} {
				t.Log(name, p)
				other := c.connect(plainPort, 0)
				other.want("SET k 7", "OK")
				c.connect(p, 0).want(exchange...)
				other.want("GET k", `"7"`)
			}
		}
		c.wantNoMemoryHeld()
	})
}

func TestRP6_ASelectBeforeTheLoginCountsToo(t *testing.T) {
	withSecureCluster(t, 1, func(t *testing.T, c *cluster) {
		login := "AUTH " + c.Tokens["limited"]
		c.anonymous(plainPort, 0).want("SELECT 1", "NOAUTH", "SET a/k 1", "NOAUTH", login, "OK", "SET a/k 1", "NODB")
		c.anonymous(plainPort, 0).want("SELECT 0", "NOAUTH", login, "OK", "SET a/k 1", "OK")
	})
}

func TestDB3_EachDatabaseHasItsOwnKeys(t *testing.T) {
	withCluster(t, nodetest.Options{Nodes: 3}, func(t *testing.T, c *cluster) {
		alias := string(database.Number(1).Store([]byte("k")))
		longest := alias + strings.Repeat("x", state.MaxKeyBytes-len(alias))
		s := c.connect(plainPort, 0)
		for _, db := range []string{"0", "1", "15"} {
			s.want("SELECT "+db, "OK", "DBSIZE", "0", "EXISTS k "+alias, "0", "MSET k "+db+" "+alias+" "+alias, "OK",
				"SET "+longest+" v EX 100", "OK", "SET "+longest+"x v", "ERR a key must have 1 to 4096 bytes, not 4097", "SET  v", "ERR a key must",
				"MULTI", "OK", "SELECT "+db, "QUEUED", "APPEND k !", "QUEUED", "EXEC", fmt.Sprintf("[OK %d]", len(db)+1),
				"EVAL redis.call('SELECT',"+db+");redis.call('SET',KEYS[1],KEYS[1]);return(KEYS[1]) 1 s", `"s"`, "GETDEL s", `"s"`)
		}
		s = c.connect(plainPort, 1)
		for _, db := range []string{"0", "1", "15"} {
			s.want("SELECT "+db, "OK", "MGET k "+alias, fmt.Sprintf(`["%s!" %q]`, db, alias), "DBSIZE", "3",
				"KEYS k*", `["k"]`, "KEYS ~*k", fmt.Sprintf("[%q]", alias), "SCAN 0 MATCH ?", `["0" ["k"]]`)
			time.Sleep(time.Second)
			if info := s.do("CLIENT INFO").Text + s.do("INFO").Text; !strings.Contains(info, " db="+db+" ") || !strings.Contains(info, "db"+db+":keys=3,expires=1,") {
				t.Errorf("database %s is described as %s", db, info)
			}
		}
		s.want("SELECT 1", "OK", "FLUSHDB", "OK", "DBSIZE", "0", "RESET", "RESET", "DBSIZE", "3", "FLUSHDB", "OK", "DBSIZE", "0")
		for node := range c.Servers {
			c.connect(clusterPort, node).want("FLUSHALL", "OK", "SELECT 15", "NODB the cluster port", "DBSIZE", "NODB")
		}
		s.want("SET k 0", "OK", "SELECT 16", "NODB", "SELECT 15", "OK", "DBSIZE", "3")
		s.want("SELECT 2", "OK", "FLUSHALL", "OK", "SELECT 15", "OK", "DBSIZE", "0", "SELECT 0", "OK", "DBSIZE", "0")
	})
}

func TestAWatchStaysInItsDatabase(t *testing.T) {
	withNode(t, func(t *testing.T, c *cluster) {
		for _, db := range []string{"0", "1", "2"} {
			s := c.connect(plainPort, 0)
			s.want("SELECT 1", "OK", "WATCH k", "OK", "SELECT 2", "OK")
			c.connect(plainPort, 0).want("SELECT "+db, "OK", "SET k 1", "OK")
			if reply := s.pipeline("MULTI", "SET k 2", "EXEC")[2]; (len(reply.Items) == 0) != (db == "1") {
				t.Errorf("after a write in database %s, EXEC returned %s", db, reply)
			}
		}
	})
}

func TestDB5_PermissionsApplyToTheDatabasesThatTheyName(t *testing.T) {
	withSecureCluster(t, 3, func(t *testing.T, c *cluster) {
		everything := []*adminv1.AccessRule{{Read: true, Write: true}}
		c.Access.Roles[0].Rights = []adminv1.AccessRight{adminv1.AccessRight_ACCESS_RIGHT_BACKUP} // reader
		c.Access.Roles[1].Rules = everything                                                      // writer
		c.Access.Roles[2].Databases = []*adminv1.DatabaseRules{{Database: 1, Rules: everything}}  // limited
		c.StoreAccess()
		node := (c.leaderOf("k") + 1) % 3
		reader, writer, limited := c.withCertificate("reader", plainPort, node), c.withCertificate("writer", plainPort, node), c.withCertificate("limited", plainPort, node)

		writer.want("FLUSHALL", "OK", "SET "+string(database.Number(1).Store([]byte("k")))+" 0", "OK")
		limited.want("SET k 1", "NOPERM", "SELECT 2", "OK", "SET a/k 1", "NOPERM", "KEYS a/*", "NOPERM", "SELECT 1", "OK", "SETNX k 1", "1", "FLUSHALL", "NOPERM")
		reader.want("SELECT 1", "OK", "GET k", `"1"`, "DBSIZE", "1", "SET k 2", "NOPERM")
		for s, want := range map[*session]string{writer: "db0:keys=1", limited: "db1:keys=1"} {
			if info := s.do("INFO keyspace").Text; !strings.Contains(info, want) || strings.Count(info, "keys=") != 1 {
				t.Errorf("want only %s in %q", want, info)
			}
		}
		limited.want("MOVE k 0", "NOPERM", "COPY k k DB 2", "NOPERM")
		writer.want("FLUSHALL", "NOPERM", "DBSIZE", "1", "SELECT 1", "OK", "GET k", "NOPERM", "DBSIZE", "NOPERM", "FLUSHDB", "NOPERM")
		c.Audit.Take()
		limited.want("DBSIZE", "1", "FLUSHDB", "OK")
		if lines := c.Audit.Take(); !slices.ContainsFunc(lines, func(l nodetest.AuditLine) bool { return l.OK && l.Database == "1" }) {
			t.Errorf("the flush is audited as %+v", lines)
		}
	})
}

func TestKeysAreMovedAndCopiedBetweenDatabases(t *testing.T) {
	withNode(t, func(t *testing.T, c *cluster) {
		c.connect(plainPort, 0).want("MOVE k 1", "0", "SET k 7 EX 100", "OK", "MOVE k 0", "ERR source and destination", "MOVE k 1", "1", "EXISTS k", "0",
			"SET k 8", "OK", "MOVE k 1", "0", "SELECT 1", "OK", "TTL k", "100", "COPY k k DB 0", "0", "COPY k k DB 1", "ERR source and destination",
			"MULTI", "OK", "COPY k other DB 2", "QUEUED", "MOVE k 2", "QUEUED", "EXEC", "[1 1]", "DBSIZE", "0", "SELECT 2", "OK", "MGET k other", `["7" "7"]`)
		c.connect(clusterPort, 0).want("MOVE k 3", "NODB", "COPY k k DB 3", "NODB", "GET k", `"8"`)
	})
}
