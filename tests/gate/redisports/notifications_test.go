package redisports

import (
	"fmt"
	"log/slog"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	adminv1 "github.com/ringfort/ringfort/api/admin/v1"
	"github.com/ringfort/ringfort/node/nodetest"
)

const (
	setClasses = "CONFIG SET notify-keyspace-events "
	getClasses = "CONFIG GET notify-keyspace-events"
	deletions  = "__keyevent@0__:del"
	expiries   = "__keyevent@0__:expired"
	// expiryDelay is how late the manual says that a key is removed.
	expiryDelay = time.Second
)

func classes(letters string) string { return fmt.Sprintf(`["notify-keyspace-events" %q]`, letters) }

func pmessage(pattern, channel, payload string) string {
	return fmt.Sprintf(`["pmessage" %q %q %q]`, pattern, channel, payload)
}

// notifying turns notifications on, and returns the connection that has done it.
func (c *cluster) notifying(letters string) *session {
	c.t.Helper()
	s := c.connect(plainPort, 0)
	s.want(setClasses+letters, "OK")
	return s
}

// wantNotified is wantPushed once the watches have had time to deliver everything.
func (s *session) wantNotified(messages ...string) {
	s.t.Helper()
	time.Sleep(2 * expiryDelay)
	s.wantPushed(messages...)
}

func (c *cluster) sumOf(series string) (sum int) {
	c.t.Helper()
	for _, server := range c.Running() {
		for line := range strings.Lines(c.metrics(server.Index)) {
			var n int
			if _, err := fmt.Sscanf(line, series+" %d", &n); err == nil {
				sum += n
			}
		}
	}
	return sum
}

func TestNotificationsAreAClusterSetting(t *testing.T) {
	withCluster(t, nodetest.Options{}, func(t *testing.T, c *cluster) {
		for node, shown := range []string{"gxE", "gxKE", "xK"} {
			c.connect(clusterPort, node).want(setClasses+[]string{"Egx", "KEgxx", "Kx"}[node], "OK")
			for other := range c.Servers {
				c.connect(plainPort, other).want(getClasses, classes(shown))
			}
		}
		const refused = "ERR CONFIG SET cannot change notify-keyspace-events: "
		s := c.connect(plainPort, 1)
		s.want(setClasses+"E$", refused+"the class '$' (string commands) is not supported", setClasses+"off", refused+"'o' is not a class",
			setClasses+"Eg maxmemory 1", "ERR CONFIG SET cannot change 'maxmemory'", getClasses, classes("xK"))
		_, err := c.SetSetting(t.Context(), "notify-keyspace-events", "Eg")
		c.must(err)
		s.want(getClasses, classes("gE"), setClasses, "OK", getClasses, classes(""))
	})
}

func TestNotificationsNeedACluster(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := &cluster{Cluster: nodetest.New(t, withPorts(nodetest.Options{Nodes: 1})), t: t}
		nodetest.StartNodes(t, c.Servers...)
		if reply := c.connect(plainPort, 0).do(setClasses + "Ex"); !strings.Contains(reply.Text, "kvctl cluster init") {
			t.Errorf("got %v", reply)
		}
	})
}

func TestNotificationsNameTheirDatabaseAndKey(t *testing.T) {
	withCluster(t, nodetest.Options{}, func(t *testing.T, c *cluster) {
		w, s := c.notifying("KEgx"), c.connect(clusterPort, 1)
		s.want("PSUBSCRIBE *", `["psubscribe" "*" 1]`)
		both := func(db int, event, key string) []string {
			return []string{pmessage("*", fmt.Sprintf("__keyspace@%d__:%s", db, key), event), pmessage("*", fmt.Sprintf("__keyevent@%d__:%s", db, event), key)}
		}
		for db, key := range map[int]string{0: "~Kq7xZ4vW-db01ap8Z:k", 1: "k", 15: strings.Repeat("k", 4096)} {
			w.want(fmt.Sprint("SELECT ", db), "OK", "SET "+key+" v", "OK", "DEL "+key, "1", "SET "+key+" v PX 10", "OK")
			s.wantNotified(append(both(db, "del", key), both(db, "expired", key)...)...)
		}

		w.want("SELECT 15", "OK", setClasses+"Kx", "OK", "SET k v", "OK", "DEL k", "1", "SET k v PX 10", "OK")
		s.wantNotified(both(15, "expired", "k")[0])
		w.want(setClasses+"Eg", "OK", "SET k v", "OK", "DEL k", "1", "SET k v PX 10", "OK")
		s.wantNotified(both(15, "del", "k")[1])
	})
}

// The manual lists the cases that differ from Redis. Package differential compares the others.
func TestNotificationsOfEachWayToLoseAKey(t *testing.T) {
	withNode(t, func(t *testing.T, c *cluster) {
		w, s := c.notifying("Egx"), c.subscriber(0, deletions)
		s.do("SUBSCRIBE " + expiries)
		deleted, expired := message(deletions, "k"), message(expiries, "k")
		for commands, want := range map[string][]string{
			"DEL k; SET k v; SET k w; EXPIRE k 100; PERSIST k": nil,

			"SADD k a b; DEL k":                    {deleted},
			"RPUSH k a; LPOP k":                    {deleted},
			"HSET k f v; PEXPIRE k 10":             {expired},
			"SET k v; EXPIRE k -1":                 {deleted},
			"SET k v; EXPIREAT k 1":                {expired},
			"SET k v; RENAME k other":              {deleted},
			"SET k v; MOVE k 1":                    {deleted},
			"BITOP OR k none":                      {deleted},
			"SET k v; FLUSHDB":                     {deleted},
			"SET k v PX 1; wait; SET k w":          {expired},
			"SET k v PX 1; wait; DEL k":            {expired},
			"SET k v; MULTI; DEL k; SET k w; EXEC": nil,
			"MULTI; SET k v; DEL k; EXEC":          {deleted},
		} {
			t.Log(commands)
			for command := range strings.SplitSeq(commands, "; ") {
				if command == "wait" {
					time.Sleep(2 * time.Millisecond)
				} else {
					w.do(command)
				}
			}
			s.wantNotified(want...)
			if w.do("DEL k").Int == 1 {
				s.wantNotified(deleted)
			}
			if w.do("DEL other").Int == 1 {
				s.wantNotified(message(deletions, "other"))
			}
		}
	})
}

func TestNotificationsKeepTheOrderOfAPipeline(t *testing.T) {
	withNode(t, func(t *testing.T, c *cluster) {
		w, s := c.notifying("Eg"), c.subscriber(0, deletions)
		var pairs, want []string
		for range 20 { // these commands share their commits
			pairs, want = append(pairs, "SET k v", "OK", "DEL k", "1", "DEL k", "0", "APPEND k v", "1"), append(want, message(deletions, "k"))
		}
		w.want(pairs...)
		s.wantNotified(want...)
	})
}

func TestNotificationsArePushesInRESP3(t *testing.T) {
	withNode(t, func(t *testing.T, c *cluster) {
		s := c.notifying("Ex")
		s.send("HELLO 3\r\nSUBSCRIBE " + expiries + "\r\nSET k v PX 1\r\nBLPOP list 3\r\nQUIT\r\n")
		const want = "+OK >3 $7 message $22 " + expiries + " $1 k _ +OK "
		if got := strings.ReplaceAll(s.rest(), "\r\n", " "); !strings.HasSuffix(got, want) {
			t.Errorf("got %q; want it to end with %q", got, want)
		}
	})
}

// These are the commands of ConfigureNotifyKeyspaceEventsAction and RedisIndexedSessionRepository.
func TestNotificationsForSpringSession(t *testing.T) {
	withCluster(t, nodetest.Options{}, func(t *testing.T, c *cluster) {
		const sessions, created = "spring:session:sessions:", "spring:session:event:0:created:"
		app, s := c.connect(plainPort, 1), c.connect(plainPort, 2)
		app.want(getClasses, classes(""), setClasses+"Egx", "OK")
		s.send("SUBSCRIBE " + deletions + " " + expiries + "\r\nPSUBSCRIBE " + created + "*\r\n")
		s.wantPushed(`["subscribe" "`+deletions+`" 1]`, `["subscribe" "`+expiries+`" 2]`, `["psubscribe" "`+created+`*" 3]`)
		create := func(id string) {
			app.want("HMSET "+sessions+id+" maxInactiveInterval 5", "OK", "PUBLISH "+created+id+" delta", "1",
				"APPEND "+sessions+"expires:"+id+" ", "0", "EXPIRE "+sessions+"expires:"+id+" 5", "1", "EXPIRE "+sessions+id+" 305", "1")
			s.wantPushed(pmessage(created+"*", created+id, "delta"))
		}

		create("1")
		began := time.Now()
		s.wantPushed(message(expiries, sessions+"expires:1"))
		if late := time.Since(began) - 5*time.Second; late < -time.Millisecond || late > expiryDelay {
			t.Errorf("the expiration was announced %v late", late)
		}
		app.want("HLEN "+sessions+"1", "1")

		create("2") // A logout deletes the key twice.
		app.want("DEL "+sessions+"expires:2", "1", "DEL "+sessions+"expires:2", "0")
		s.wantNotified(message(deletions, sessions+"expires:2"))

		create("3") // After a new ID, the listener finds no session under the old one, and so reports no logout.
		for _, prefix := range []string{sessions, sessions + "expires:"} {
			app.want("RENAME "+prefix+"3 "+prefix+"4", "OK")
			s.wantPushed(message(deletions, prefix+"3"))
		}
		s.wantPushed(message(expiries, sessions+"expires:4"))
	})
}

// These are the commands of KeyExpirationEventMessageListener, which asks for EA unless something is set.
func TestNotificationsForSpringData(t *testing.T) {
	withNode(t, func(t *testing.T, c *cluster) {
		const pattern = "__keyevent@*__:expired"
		app, s := c.connect(plainPort, 0), c.connect(plainPort, 0)
		app.want(getClasses, classes(""), setClasses+"EA", "ERR CONFIG SET cannot change notify-keyspace-events: the class 'A' (all events)")
		app.want(setClasses+"Ex", "OK", getClasses, classes("xE"))
		s.want("PSUBSCRIBE "+pattern, `["psubscribe" "`+pattern+`" 1]`)
		app.want("SELECT 3", "OK", "HMSET person:1 name x", "OK", "EXPIRE person:1 1", "1")
		s.wantNotified(pmessage(pattern, "__keyevent@3__:expired", "person:1"))
	})
}

func TestKN3_OnlyWantedNotificationsHaveAWatch(t *testing.T) {
	var log nodetest.LogBuffer
	o := nodetest.Options{Logger: slog.New(slog.NewTextHandler(&log, nil)), Configure: withSentinelPort}
	withCluster(t, o, func(t *testing.T, c *cluster) {
		wantWatches := func(when string, want int) {
			t.Helper()
			if got := c.sumOf("ringfort_kv_watches"); got != want {
				t.Fatalf("%s, the shards have %d watches; want %d", when, got, want)
			}
		}
		first, second := c.subscriber(1, expiries), c.subscriber(1, deletions)
		w := c.connect(plainPort, 0)
		w.want("SET k v PX 1", "OK")
		first.wantNotified()
		if started := c.sumOf("ringfort_kv_watches_total"); started != 0 {
			t.Errorf("%d watches were started while notifications were off", started)
		}
		if warnings := strings.Count(log.String(), "keyspace notifications that are not sent"); warnings != 1 {
			t.Errorf("the log has %d warnings for two subscriptions", warnings)
		}

		c.subscriber(2, "news")
		c.connect(sentinelPort, 2).want("PSUBSCRIBE *", `["psubscribe" "*" 1]`)
		w.want(setClasses+"Egx", "OK")
		wantWatches("with two subscribers on one node", 2)
		w.want(setClasses+"E", "OK")
		wantWatches("without a class of events", 0)
		w.want(setClasses+"Egx", "OK")
		first.want("SUBSCRIBE "+expiries, `["subscribe" "`+expiries+`" 1]`, "UNSUBSCRIBE "+deletions, `["unsubscribe" "`+deletions+`" 1]`)
		second.want("RESET", "RESET")
		wantWatches("with one subscriber", 2)
		first.do("UNSUBSCRIBE")
		wantWatches("without subscribers", 0)
		c.subscriber(2, deletions).raw.Close()
		synctest.Wait()
		wantWatches("after a subscriber has gone", 0)
	})
}

// withNotifiedTenant lets the user "limited" subscribe to notifications. It may read only a/ in database 0.
func withNotifiedTenant(t *testing.T, test func(t *testing.T, c *cluster, root, tenant *session)) {
	withSecureCluster(t, 1, func(t *testing.T, c *cluster) {
		root, tenant := c.withCertificate("root", plainPort, 0), c.withCertificate("limited", plainPort, 0)
		tenant.want(setClasses+"Eg", "NOPERM", "SUBSCRIBE "+deletions, "NOPERM")
		c.withCertificate("operator", plainPort, 0).want(setClasses+"KEg", "OK")
		c.Access.Roles[2].Rules = append(c.Access.Roles[2].Rules, &adminv1.AccessRule{Prefix: []byte("__key"), Read: true})
		c.StoreAccess()
		tenant.want("PSUBSCRIBE __key*", `["psubscribe" "__key*" 1]`)
		test(t, c, root, tenant)
	})
}

func TestKN2_SubscribersLearnOnlyOfKeysThatTheyMayRead(t *testing.T) {
	withNotifiedTenant(t, func(t *testing.T, c *cluster, root, tenant *session) {
		reader := c.withCertificate("reader", plainPort, 0) // of all keys, but only in database 0
		reader.want("PSUBSCRIBE *", `["psubscribe" "*" 1]`)
		deleted := func(pattern, key string) []string {
			return []string{pmessage(pattern, "__keyspace@0__:"+key, "del"), pmessage(pattern, deletions, key)}
		}
		remove := func(db, key string) { root.want("SELECT "+db, "OK", "SET "+key+" v", "OK", "DEL "+key, "1") }
		remove("1", "a/secret")
		remove("0", "b/secret")
		remove("0", "a/1")
		tenant.wantNotified(deleted("__key*", "a/1")...)
		reader.wantNotified(append(deleted("*", "b/secret"), deleted("*", "a/1")...)...)

		c.Access.Roles[2].Rules[0].Read = false
		c.StoreAccess()
		remove("0", "a/2")
		tenant.wantNotified()

		c.Access.Roles[2].Rules[1].Read = false
		c.StoreAccess()
		remove("0", "a/3")
		if got := tenant.rest(); got != "" {
			t.Errorf("without the permission for the channel, the subscriber received %q", got)
		}
	})
}

// removeLongKeys deletes about 4 kB of keys for each count.
func (s *session) removeLongKeys(prefix string, count int) {
	s.t.Helper()
	s.want("DEL "+strings.Join(s.fill(prefix+strings.Repeat("k", 4000), count), " "), fmt.Sprint(count))
	time.Sleep(time.Second)
}

func TestKN2_AQueueNeitherKeepsNorIsChargedForHiddenKeys(t *testing.T) {
	withNotifiedTenant(t, func(t *testing.T, c *cluster, root, tenant *session) {
		const count = 200
		root.removeLongKeys("a/", count) // The subscriber does not read, so its connection fills up.
		held := c.heldBytes()
		root.removeLongKeys("b/", count)
		if now := c.heldBytes(); held == 0 || now != held {
			t.Errorf("the node held %d bytes, and %d after the deletion of hidden keys", held, now)
		}

		root.want("SET a/queued v", "OK", "DEL a/queued", "1", "PUBLISH __keyend m", "1")
		time.Sleep(time.Second)
		c.Access.Roles[2].Rules[0].Read = false
		c.StoreAccess()
		root.want("PUBLISH __keyend last", "1")
		for got := ""; !strings.Contains(got, "last"); got = tenant.receive().String() {
			if strings.Contains(got, "a/queued") {
				t.Fatalf("after the revocation, the subscriber received %s", got)
			}
		}
	})
}
