package redisports

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	adminv1 "github.com/ringfort/ringfort/api/admin/v1"
	"github.com/ringfort/ringfort/internal/database"
	"github.com/ringfort/ringfort/node/config"
	"github.com/ringfort/ringfort/node/nodetest"
	"github.com/ringfort/ringfort/raftstore/state"
)

// keyRequests returns the requests of the permission matrix that name keys, which cover all such commands.
func keyRequests() (requests []string) {
	for _, row := range matrix {
		for _, request := range row.requests {
			if !row.channels && row.allowed != users && strings.Contains(request, "$a") && !strings.Contains(request, "$sha") {
				requests = append(requests, request)
			}
		}
	}
	return requests
}

// fillFor returns a command that gives the key $k the type on which a request works.
func fillFor(request string) string {
	name, _, _ := strings.Cut(request, " ")
	begins := func(prefixes ...string) bool {
		return slices.ContainsFunc(prefixes, func(p string) bool { return strings.HasPrefix(name, p) })
	}
	switch {
	case begins("H"):
		return "HSET $k f 1"
	case begins("L", "RP", "BL", "BR"):
		return "RPUSH $k v w"
	case begins("Z", "BZ"):
		return "ZADD $k 1 m"
	case begins("X"):
		return "XADD $k 1 f v"
	case begins("S") && !begins("SET", "STR", "SUB"):
		return "SADD $k m"
	}
	return "SET $k 7"
}

// Each user has only one database, so a key that is left untranslated causes a refusal. The keys have the
// maximum length, which their prefix must not count toward.
func TestDB3_EveryCommandWorksAlikeInAnotherDatabase(t *testing.T) {
	withSecureCluster(t, 1, func(t *testing.T, c *cluster) {
		everything := []*adminv1.AccessRule{{Read: true, Write: true}}
		c.Access.Roles[1].Rules = everything
		c.Access.Roles[2].Rules, c.Access.Roles[2].Databases = nil, []*adminv1.DatabaseRules{{Database: 1, Rules: everything}}
		c.StoreAccess()
		zero, one, intruder := c.withCertificate("writer", plainPort, 0), c.withCertificate("limited", plainPort, 0), c.withCertificate("writer", plainPort, 0)
		one.want("SELECT 1", "OK")
		intruder.want("SELECT 1", "OK")
		padding := strings.Repeat("x", state.MaxKeyBytes-1)
		expand := strings.NewReplacer("$a2", "c"+padding, "$a", "a"+padding, "$b", "b"+padding, "$read", readScript, "$write", writeScript, " * f", " 2 f")
		run := func(s *session, request string) string {
			return strings.ReplaceAll(fmt.Sprint(s.pipeline(strings.Split(expand.Replace(request), " ; ")...)), padding, "")
		}
		for _, request := range append(keyRequests(), "EVAL return(redis.call('INCR',ARGV[1])) 0 $a", "EVAL return{KEYS[1],redis.call('LPUSH',KEYS[1],1),redis.call('LMPOP',1,KEYS[1],'LEFT')} 1 $b") {
			fill := fillFor(request)
			requests := strings.Join([]string{"DEL $a $a2 $b", strings.Replace(fill, "$k", "$a", 1), strings.Replace(fill, "$k", "$a2", 1), request, "UNWATCH", "EXISTS $a $a2 $b"}, " ; ")
			want, got := run(zero, requests), run(one, requests)
			// The memory usage may include the prefix.
			varies := strings.HasPrefix(request, "MEMORY")
			if got != want && !varies || strings.Contains(got, "NOPERM") {
				t.Errorf("%q is answered with %.300s in database 1, and with %.300s in database 0", request, got, want)
			}
			if got := run(intruder, request); !strings.Contains(got, "NOPERM") || strings.Contains(got, database.Marker) {
				t.Errorf("%q without a permission for database 1 is answered with %.300s", request, got)
			}
		}
	})
}

func TestDB3_APushWakesOnlyItsDatabase(t *testing.T) {
	withCluster(t, nodetest.Options{}, func(t *testing.T, c *cluster) {
		key, node := "{q}"+strings.Repeat("x", state.MaxKeyBytes-3), (c.leaderOf("q")+1)%3
		s, waits := c.connect(plainPort, node), make(map[int]func())
		for db := range 3 {
			waits[db] = c.connect(plainPort, node).start(fmt.Sprint("SELECT ", db), "OK", "BLPOP "+key+" 60", fmt.Sprintf(`[%q "%d"]`, key, db))
			s.wantBlocked(db + 1)
		}
		for _, db := range []int{2, 0, 1} {
			s.want(fmt.Sprint("SELECT ", db), "OK", fmt.Sprint("RPUSH ", key, " ", db), "1")
			waits[db]()
		}
	})
}

func TestTheKeySizeLimitIsTheSameInEveryDatabase(t *testing.T) {
	const limit = 100
	withCluster(t, nodetest.Options{Nodes: 1, Configure: func(_ int, c *config.Config) { c.MaxKeyBytes = limit }}, func(t *testing.T, c *cluster) {
		s, key := c.connect(plainPort, 0), strings.Repeat("k", limit)
		for db := range 2 {
			for _, write := range []string{"SET %s v", "MSET %s v other v", "RPUSH %s v", "HSET %s f v", "EVAL redis.call('SADD',ARGV[1],1) 0 %s"} {
				s.want(fmt.Sprint("SELECT ", db), "OK")
				s.do(fmt.Sprintf(write, key))
				s.want("DEL "+key, "1", fmt.Sprintf(write, key+"k"), "TOOLARGE", "EXISTS "+key+"k", "0")
			}
		}
	})
}
