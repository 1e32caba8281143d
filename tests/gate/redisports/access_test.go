package redisports

import (
	"crypto/tls"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	adminv1 "github.com/ringfort/ringfort/api/admin/v1"
	"github.com/ringfort/ringfort/internal/testing/testcert"
	"github.com/ringfort/ringfort/node/config"
	"github.com/ringfort/ringfort/node/nodetest"
	"github.com/ringfort/ringfort/node/ports/resp"
)

// Each role has one user of the same name.
func roles() []*adminv1.AccessRole {
	return []*adminv1.AccessRole{
		{Name: "reader", Rules: []*adminv1.AccessRule{{Read: true}}},
		{Name: "writer", Rules: []*adminv1.AccessRule{{Write: true}}},
		{Name: "limited", Rules: []*adminv1.AccessRule{{Prefix: []byte("a/"), Read: true, Write: true}}},
		{Name: "viewer", Rights: []adminv1.AccessRight{adminv1.AccessRight_ACCESS_RIGHT_VIEW}},
		{Name: "operator", Rights: []adminv1.AccessRight{adminv1.AccessRight_ACCESS_RIGHT_OPERATE}},
	}
}

// The callers of the matrix. The last two have no identity: one sends no token, and one a wrong token.
const (
	users    = "root reader writer limited viewer operator"
	everyone = users + " anonymous impostor"
)

// matrix says who may send what. $a is a key that the user "limited" may use, $a2 is another, and $b is
// one that it may not. Commands that belong together are separated by " ; ".
var matrix = []struct {
	allowed  string
	audited  bool // success has an audit line too
	channels bool // the names are those of channels, not of keys
	requests []string
}{
	{allowed: everyone, requests: []string{"QUIT", "RESET", "POST /", "Host: localhost", "AUTH $token", "HELLO 2 AUTH default $token"}},
	{allowed: users, requests: []string{
		"HELLO 2", "PING", "ECHO x", "TIME", "SELECT 0", "INFO", "ROLE", "WAIT 0 0", "LASTSAVE", "CONFIG GET save", "CONFIG HELP",
		"CLIENT ID", "CLIENT GETNAME", "CLIENT SETNAME x", "CLIENT SETINFO lib-name x", "CLIENT INFO", "CLIENT NO-EVICT on",
		"CLIENT NO-TOUCH on", "CLIENT TRACKING off", "CLIENT CACHING yes", "CLIENT PIPELINE parallel", "CLIENT HELP",
		"MULTI", "MULTI ; DISCARD", "MULTI ; EXEC", "UNWATCH",
		"SCRIPT LOAD return(1)", "SCRIPT EXISTS 0", "SCRIPT KILL", "SCRIPT HELP", "EVAL return(1) 0",
		"CLUSTER SLOTS", "CLUSTER SHARDS", "CLUSTER NODES", "CLUSTER INFO", "CLUSTER MYID", "CLUSTER REPLICAS x", "CLUSTER KEYSLOT $b",
		"CLUSTER HELP", "READONLY", "READWRITE", "ASKING",
		"SENTINEL GET-MASTER-ADDR-BY-NAME x", "SENTINEL MASTER x", "SENTINEL MASTERS", "SENTINEL SENTINELS x", "SENTINEL REPLICAS x",
		"SENTINEL SLAVES x", "SENTINEL MYID", "SENTINEL CKQUORUM x", "SENTINEL HELP",
		"COMMAND", "COMMAND INFO get", "COMMAND COUNT", "COMMAND LIST", "COMMAND DOCS", "COMMAND GETKEYS get $b", "COMMAND HELP",
	}},
	{allowed: "root viewer operator", requests: []string{"CLIENT LIST"}},
	{allowed: "root operator", audited: true, requests: []string{"SENTINEL FAILOVER x"}},
	{allowed: "root operator", audited: true, requests: []string{"CLIENT KILL id 0", "SCRIPT FLUSH", "CONFIG SET appendonly yes", "CONFIG RESETSTAT"}},
	{allowed: "root reader limited", requests: []string{
		"GET $a", "STRLEN $a", "GETRANGE $a 0 1", "SUBSTR $a 0 1", "MGET $a $a2", "EXISTS $a", "TOUCH $a", "TYPE $a", "GETEX $a",
		"TTL $a", "PTTL $a", "EXPIRETIME $a", "PEXPIRETIME $a", "GETBIT $a 0", "BITCOUNT $a", "BITPOS $a 1", "BITFIELD_RO $a GET u8 0",
		"WATCH $a", "MULTI ; GET $a ; EXEC", "SCAN 0 MATCH a/*", "KEYS a/*", "EVAL return(redis.call('KEYS','a/*')) 0",
		"EVAL $read 1 $a", "EVAL_RO $read 1 $a", "SCRIPT LOAD $read ; EVALSHA $sha 1 $a", "SCRIPT LOAD $read ; EVALSHA_RO $sha 1 $a",
	}},
	{allowed: "root writer limited", requests: []string{
		"SET $a 8", "SETEX $a 100 8", "PSETEX $a 100000 8", "MSET $a 8 $a2 8", "MULTI ; SET $a 8 ; EXEC",
	}},
	{allowed: "root limited", requests: []string{"BLPOP $a2 0.01", "BRPOP $a2 0.01", "BZPOPMIN $a2 0.01", "BZPOPMAX $a2 0.01"}},
	{allowed: "root limited", requests: []string{
		"XGROUP CREATE $a2 g 0", "XGROUP SETID $a2 g 0", "XGROUP DESTROY $a2 g", "XGROUP CREATECONSUMER $a2 g c", "XGROUP DELCONSUMER $a2 g c",
		"XREADGROUP GROUP g c STREAMS $a2 0", "XREADGROUP GROUP g c BLOCK 10 STREAMS $a2 >",
		"XACK $a2 g 1", "XCLAIM $a2 g c 0 1", "XAUTOCLAIM $a2 g c 0 0", "XSETID $a2 1",
	}},
	{allowed: "root", requests: []string{"XREADGROUP GROUP g c STREAMS $a2 $b > >", "XGROUP DESTROY $b g"}},
	{allowed: "root reader limited", requests: []string{"XPENDING $a2 g", "XINFO STREAM $a2", "XINFO GROUPS $a2", "XINFO CONSUMERS $a2 g"}},
	{allowed: users, requests: []string{"XGROUP HELP", "XINFO HELP"}},
	{allowed: "root reader limited", requests: []string{"XREAD STREAMS $a2 0", "XREAD BLOCK 10 STREAMS $a2 0"}},
	{allowed: "root limited", requests: []string{"BLMOVE $a2 $a LEFT LEFT 0.01", "BRPOPLPUSH $a2 $a 0.01", "BLMPOP 0.01 1 $a2 LEFT", "BZMPOP 0.01 1 $a2 MIN"}},
	{allowed: "root", requests: []string{"BRPOPLPUSH $a2 $b 0.01", "BLPOP $a2 $b 0.01"}},
	{allowed: users, requests: []string{"UNSUBSCRIBE", "PUNSUBSCRIBE", "SUNSUBSCRIBE", "PUBSUB CHANNELS", "PUBSUB SHARDCHANNELS", "PUBSUB NUMPAT", "PUBSUB HELP"}},
	{allowed: "root reader limited", channels: true, requests: []string{"SUBSCRIBE $a", "SSUBSCRIBE $a", "PSUBSCRIBE a/*", "PUBSUB NUMSUB $a", "PUBSUB SHARDNUMSUB $a"}},
	{allowed: "root reader", channels: true, requests: []string{"SUBSCRIBE $b", "PSUBSCRIBE a*", "PUBSUB NUMSUB $b"}},
	{allowed: "root writer limited", channels: true, requests: []string{"PUBLISH $a m", "SPUBLISH $a m", "MULTI ; PUBLISH $a m ; EXEC"}},
	{allowed: "root writer", channels: true, requests: []string{"PUBLISH $b m", "EVAL redis.pcall('PUBLISH',ARGV[1],'m') 0 $b"}},
	{allowed: users, requests: []string{"MOVE $a 16"}}, // see TestDB5_PermissionsApplyToTheDatabasesThatTheyName
	{allowed: "root reader limited", requests: []string{
		"HGET $a f", "HMGET $a f", "HEXISTS $a f", "HSTRLEN $a f", "HLEN $a", "HGETALL $a", "HKEYS $a", "HVALS $a", "HRANDFIELD $a", "HSCAN $a 0",
		"LLEN $a", "LINDEX $a 0", "LRANGE $a 0 1", "LPOS $a v", "XLEN $a", "XRANGE $a - +", "XREVRANGE $a + -", "MEMORY USAGE $a",
		"SUNION $a $a2", "SINTER $a $a2", "SDIFF $a $a2", "SINTERCARD 1 $a", "ZUNION 1 $a", "ZINTER 1 $a", "ZDIFF 1 $a", "ZINTERCARD 1 $a",
		"SISMEMBER $a m", "SMISMEMBER $a m", "SCARD $a", "SMEMBERS $a", "SRANDMEMBER $a", "SSCAN $a 0",
		"ZCARD $a", "ZSCORE $a m", "ZMSCORE $a m", "ZRANK $a m", "ZREVRANK $a m", "ZCOUNT $a 0 1", "ZLEXCOUNT $a - +", "ZRANDMEMBER $a", "ZSCAN $a 0",
		"ZRANGE $a 0 1", "ZREVRANGE $a 0 1", "ZRANGEBYSCORE $a 0 1", "ZREVRANGEBYSCORE $a 1 0", "ZRANGEBYLEX $a - +", "ZREVRANGEBYLEX $a + -",
	}},
	{allowed: "root limited", requests: []string{
		"HSET $a f v", "HMSET $a f v", "HSETNX $a f v", "HINCRBY $a f 1", "HINCRBYFLOAT $a f 1", "HDEL $a f", "SADD $a m", "SREM $a m", "SPOP $a",
		"LPUSH $a v", "RPUSH $a v", "LPUSHX $a v", "RPUSHX $a v", "LSET $a 0 v", "LINSERT $a AFTER v w", "LPOP $a", "RPOP $a", "LREM $a 0 v", "LTRIM $a 0 1",
		"ZADD $a 1 m", "ZINCRBY $a 1 m", "ZREM $a m", "ZPOPMIN $a", "ZPOPMAX $a", "ZREMRANGEBYRANK $a 0 1", "ZREMRANGEBYSCORE $a 0 1", "ZREMRANGEBYLEX $a - +",
		"SUNIONSTORE $a $a2", "SINTERSTORE $a $a2", "SDIFFSTORE $a $a2", "ZUNIONSTORE $a 1 $a2", "ZINTERSTORE $a 1 $a2", "ZDIFFSTORE $a 1 $a2",
		"ZRANGESTORE $a $a2 0 1", "MULTI ; DEL $a ; RPUSH $a v ; LMOVE $a $a2 LEFT LEFT ; EXEC",
		"XADD $a * f v", "XTRIM $a MAXLEN 1", "XDEL $a 1", "LMPOP 1 $a2 LEFT", "ZMPOP 1 $a2 MIN",
	}},
	// These find nothing to move, so they only read.
	{allowed: "root reader limited", requests: []string{"LMOVE $a2 $a LEFT LEFT", "RPOPLPUSH $a2 $a", "SMOVE $a2 $a m"}},
	// These writes reveal something about the key.
	{allowed: "root limited", requests: []string{
		"SET $a 8 GET", "SET $a 8 XX", "SETNX $a 8", "MSETNX $a 8", "GETSET $a 8", "GETDEL $a", "GETEX $a EX 100", "APPEND $a 8", "SETRANGE $a 0 8",
		"INCR $a", "DECR $a", "INCRBY $a 2", "DECRBY $a 2", "INCRBYFLOAT $a 0.5", "DEL $a", "UNLINK $a $a2",
		"RENAME $a $a2", "RENAMENX $a $a2", "COPY $a $a2",
		"EXPIRE $a 100", "PEXPIRE $a 100000", "EXPIREAT $a 2000000000", "PEXPIREAT $a 2000000000000", "EXPIRE $a 100 LT", "PERSIST $a",
		"SETBIT $a 0 1", "BITOP NOT $a2 $a", "BITFIELD $a SET u8 0 1",
		"EVAL $write 1 $a", "MULTI ; GET $a ; SET $a 8 ; EXEC", "MULTI ; APPEND $a 8 ; EXEC",
	}},
	// The remaining requests reach beyond the prefix a/.
	{allowed: "root reader", requests: []string{
		"GET $b", "MGET $a $b", "EXISTS $a $b", "WATCH $a $b", "MULTI ; GET $a ; GET $b ; EXEC", "EVAL $read 1 $b", "EVAL $read 2 $a $b",
		"SCAN 0", "SCAN 0 MATCH a*", "SCAN 0 MATCH [a]/*", "SCAN 16384", "KEYS *", "EVAL return(redis.call('KEYS','*')) 0", "DBSIZE", "RANDOMKEY", "INFO keyspace",
		"CLUSTER COUNTKEYSINSLOT $slot", "CLUSTER GETKEYSINSLOT $slot 9",
	}},
	{allowed: "root writer", requests: []string{"SET $b 8", "MSET $a 8 $b 8", "MULTI ; SET $a 8 ; SET $b 8 ; EXEC"}},
	{allowed: "root", requests: []string{
		"DEL $a $b", "RENAME $a $b", "RENAME $b $a", "COPY $b $a2", "COPY $a $b REPLACE", "BITOP OR $a $a $b", "EVAL $write 1 $b",
		"MULTI ; APPEND $a 8 ; SET $b 8 ; EXEC",
	}},
	{allowed: "root", audited: true, requests: []string{"FLUSHALL", "FLUSHDB ASYNC"}},
}

func TestTheMatrixCoversEveryCommand(t *testing.T) {
	covered := make(map[string]bool)
	for _, row := range matrix {
		for _, request := range row.requests {
			lines := strings.Split(strings.ToLower(request), " ; ")
			words := strings.Fields(lines[len(lines)-1])
			covered[words[0]], covered[strings.Join(words[:min(2, len(words))], "|")] = true, true
		}
	}
	for _, name := range resp.Commands() {
		if !covered[name] {
			t.Errorf("the permission matrix has no row for %s", name)
		}
	}
}

func TestThePermissionMatrix(t *testing.T) {
	withSecureCluster(t, 3, func(t *testing.T, c *cluster) {
		leader := c.leaderOf("a/{t}")
		c.checkMatrix(clusterPort, leader, "a/{t}2", "b/{t}")
		c.checkMatrix(plainPort, (leader+1)%3, "a/{u}", "b/{v}") // three slots
	})
}

func (c *cluster) checkMatrix(p port, node int, a2, b string) {
	root, sessions := c.withCertificate("root", p, node), make(map[string]*session)
	expand := strings.NewReplacer(
		"$a2", a2, "$a", "a/{t}", "$b", b, "$slot", fmt.Sprint(slotOf("t")), "$token", c.Tokens["viewer"],
		"$read", readScript, "$write", writeScript, "$sha", root.do("SCRIPT LOAD "+readScript).Text,
	)
	restore := func() {
		root.want("MULTI", "OK", "MSET a/{t} 7 "+b+" 7", "QUEUED", "PEXPIREAT a/{t} 3000000000000", "QUEUED", "DEL "+a2, "QUEUED")
		root.do("EXEC")
	}
	state := func() string { return fmt.Sprint(root.pipeline("MGET a/{t} "+a2+" "+b, "PEXPIRETIME a/{t}")) }
	restore()
	original := state()
	for _, row := range matrix {
		for _, request := range row.requests {
			for user := range strings.FieldsSeq(everyone) {
				sessions[user] = c.logIn(sessions[user], user, p, node)
				c.Audit.Take()
				replies := fmt.Sprint(sessions[user].pipeline(strings.Split(expand.Replace(request), " ; ")...))
				lines, changed := c.Audit.Take(), state() != original
				if changed {
					restore()
				}
				problem := ""
				switch {
				case strings.Contains(replies, "cluster support disabled") && p == plainPort:
				case slices.Contains(strings.Fields(row.allowed), user):
					problem = checkAdmitted(user, replies, lines, row.audited)
				case changed:
					problem = "it had an effect"
				default:
					problem = checkRefused(user, replies, lines)
				}
				if problem != "" {
					c.t.Errorf("%q by %s on port %d: %s; replies: %.200s; audit log: %+v", request, user, p, problem, replies, lines)
				}
			}
		}
	}
}

func checkAdmitted(user, replies string, lines []nodetest.AuditLine, audited bool) (problem string) {
	replies, _, _ = strings.Cut(replies, "# Errorstats") // INFO names the codes of earlier refusals
	for _, refusal := range []string{"NOAUTH", "NOPERM", "WRONGPASS", "TRYAGAIN", "MOVED", "NOSCRIPT", "CROSSSLOT", "ERR wrong", "ERR unknown", "ERR syntax"} {
		if strings.Contains(replies, refusal) {
			return "it was refused"
		}
	}
	if audited != (len(lines) > 0) || audited && (!lines[0].OK || lines[0].User != user) {
		return "the audit log is wrong"
	}
	return ""
}

func checkRefused(user, replies string, lines []nodetest.AuditLine) (problem string) {
	code := "NOPERM"
	if !strings.Contains(users, user) {
		code, user = "NOAUTH", ""
	}
	switch {
	case !strings.Contains(replies, code) || strings.Contains(replies, `"7"`):
		return "want " + code
	case len(lines) == 0 || slices.ContainsFunc(lines, func(l nodetest.AuditLine) bool { return l.OK || l.User != user || l.From == "" }):
		return "the audit log is wrong"
	}
	return ""
}

// logIn returns a connection of a caller in its initial state. It reuses s if that is still open.
func (c *cluster) logIn(s *session, user string, p port, node int) *session {
	if s != nil {
		if replies, err := s.try("RESET"); err != nil || replies[0].Code() == "NOAUTH" { // it was anonymous for too long
			s = nil
		}
	}
	if s == nil && user == "root" {
		return c.withCertificate(user, p, node)
	}
	if s == nil {
		s = c.anonymous(p, node)
	}
	if user == "impostor" {
		s.want("AUTH "+unknownToken("reader"), "WRONGPASS")
	} else if token := c.Tokens[user]; token != "" {
		s.want("AUTH "+user+" "+token, "OK")
	}
	return s
}

func TestLogins(t *testing.T) {
	withSecureCluster(t, 1, func(t *testing.T, c *cluster) {
		s := c.anonymous(plainPort, 0)
		for _, wrong := range []string{"secret", unknownToken("reader"), unknownToken("root"), "writer " + c.Tokens["reader"]} {
			c.Audit.Take()
			s.want("AUTH "+wrong, "WRONGPASS")
			if lines := c.Audit.Take(); len(lines) != 1 || lines[0].OK || lines[0].Call != "redis" {
				t.Errorf("after AUTH %.10s the audit log has %+v", wrong, lines)
			}
			s.want("GET a/k", "NOAUTH")
		}
		// Each command of a pipeline runs as the user who was logged in when it was sent.
		s.want(
			"AUTH "+c.Tokens["reader"], "OK", "SET a/k 1", "NOPERM",
			"AUTH "+c.Tokens["writer"], "OK", "SET a/k 2", "OK", "GET a/k", "NOPERM",
			"AUTH secret", "WRONGPASS", "SET a/k 3", "OK",
			"RESET", "RESET", "SET a/k 4", "NOAUTH",
		)
		c.withCertificate("limited", plainPort, 0).want(
			"GET a/k", `"3"`, "GET b/k", "NOPERM",
			"EVAL return(redis.call('GET','b/{t}')) 1 a/{t}", "NOPERM",
			// One refusal does not affect the other commands of a batch.
			"SET a/{t} 1", "OK", "SET b/{t} 1", "NOPERM", "INCR a/{t}", "2",
		)
		withoutTLS := c.connect(plainPort, 0)
		withoutTLS.want("PING", "ERR this port requires TLS")
	})
}

func TestRevocationReachesOpenConnections(t *testing.T) {
	withSecureCluster(t, 3, func(t *testing.T, c *cluster) {
		node := (c.leaderOf("a/k") + 1) % 3
		for _, tc := range []struct {
			name    string
			connect func() *session
			revoke  func(*adminv1.AccessUser)
			want    string
		}{
			{"token", func() *session { return c.logIn(nil, "limited", plainPort, node) }, func(u *adminv1.AccessUser) { u.Tokens = nil }, "NOAUTH"},
			{"role", func() *session { return c.logIn(nil, "limited", plainPort, node) }, func(u *adminv1.AccessUser) { u.Roles = nil }, "NOPERM"},
			{"user", func() *session { return c.withCertificate("limited", plainPort, node) }, func(u *adminv1.AccessUser) { u.Disabled = true }, "NOPERM"},
		} {
			c.ResetAccess()
			s, queued := tc.connect(), tc.connect()
			s.want("SET a/k 1", "OK")
			queued.want("MULTI", "OK", "SET a/k 2", "QUEUED")
			blocked := tc.connect().start("BLPOP a/q 0", tc.want)
			s.wantBlocked(1)
			tc.revoke(c.Access.Users[2])
			c.StoreAccess()
			blocked()
			s.want("GET a/k", tc.want, "SET a/k 2", tc.want, "KEYS a/*", tc.want, "EVAL "+readScript+" 1 a/k", tc.want)
			if reply := queued.do("EXEC"); !strings.Contains(reply.Text, tc.want) {
				t.Errorf("%s: EXEC was answered with %s", tc.name, reply)
			}
			c.withCertificate("root", plainPort, node).want("GET a/k", `"1"`)
		}
	})
}

func TestRemovingAnAuthorityReachesOpenConnections(t *testing.T) {
	other := testcert.Dir(t, []string{"n1.test"}, nil)
	withSecureCluster(t, 1, func(t *testing.T, c *cluster) {
		s := c.withCertificate("root", plainPort, 0)
		s.want("SET k 1", "OK")
		c.Servers[0].Configure(func(cfg *config.Config) {
			c.must(os.RemoveAll(cfg.Certs))
			c.must(os.Rename(filepath.Join(other, "n1.test"), cfg.Certs))
		})
		c.Servers[0].Node().ReloadCertificates()
		time.Sleep(time.Second)
		s.want("GET k", "NOAUTH", "CLIENT LIST", "NOAUTH", "RESET", "RESET", "GET k", "NOAUTH")
	})
}

// withSecureCluster enforces permissions, and has a user for each of the roles.
func withSecureCluster(t *testing.T, nodes int, test func(*testing.T, *cluster)) {
	o := withPorts(nodetest.Options{
		Nodes: nodes, Shards: 1, Configure: func(i int, cfg *config.Config) { cfg.HTTPListen = httpPort.of(i) },
	})
	synctest.Test(t, func(t *testing.T) {
		c := &cluster{Cluster: nodetest.StartSecure(t, o, roles()...), t: t}
		c.adminTLS = c.TLS(nodetest.Root, 0)
		test(t, c)
	})
}

// unknownToken returns a well-formed token that the cluster has not issued.
func unknownToken(user string) string {
	token, _ := nodetest.NewToken(user, 99)
	return token
}

func (c *cluster) withCertificate(user string, p port, node int) *session {
	return newSession(c.t, tls.Client(c.dial(p, node), c.TLS(user, node)))
}

func (c *cluster) anonymous(p port, node int) *session { return c.withCertificate("", p, node) }
