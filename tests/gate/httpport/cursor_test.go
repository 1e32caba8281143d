package httpport

import (
	"encoding/base64"
	"net/url"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/ringfort/ringfort/node/nodetest"
	"github.com/ringfort/ringfort/shardmap"
)

var weakScans = []string{"limit=1&consistency=any", "limit=1&consistency=bounded&max_age=1h"}

func TestALaterPageIsNotOlderThanTheFirst(t *testing.T) {
	withCluster(t, nodetest.Options{Shards: 1}, func(t *testing.T, c *nodetest.Cluster) {
		isolated := leaderOf(c, shardOf(c, "a")).Index
		others := []int{(isolated + 1) % 3, (isolated + 2) % 3}
		stale, current := newCaller(t, c, isolated, nil), newCaller(t, c, others[0], nil)
		for _, key := range []string{"a", "b", "c"} {
			stale.put(key, "old")
		}
		stale.get("a").want(200) // the node now has a read index for bounded reads; any node may serve a scan
		for _, other := range others {
			c.Network.CutBoth(isolated, other)
		}
		time.Sleep(10 * time.Second)
		current.put("c", "new")
		current.page("") // the node now knows the new leader

		var thirdPages []string
		for _, query := range weakScans {
			if keys, _ := stale.scan(query); len(keys) != 3 {
				t.Errorf("%s: the isolated node lists %q on its own", query, keys)
			}
			third := query + "&cursor=" + current.page(query+"&cursor="+current.page(query).Cursor).Cursor
			stale.do("GET", "/v1/kv?"+third, "").wantProblem(503, "unavailable")
			thirdPages = append(thirdPages, third)
		}
		for _, other := range others {
			c.Network.HealBoth(isolated, other)
		}
		time.Sleep(10 * time.Second)
		for _, query := range thirdPages {
			if items := stale.page(query).Items; len(items) != 1 || *items[0].Value != "new" {
				t.Errorf("%s: got %+v", query, items)
			}
		}
	})
}

func TestReleasedCursorsKeepWorking(t *testing.T) {
	const afterA = "YQ"
	for _, level := range []int{shardmap.PortsLevel, shardmap.CursorLevel, shardmap.MarkedCursorLevel - 1} {
		withCluster(t, nodetest.Options{Nodes: 1, Shards: 4, NewestLevel: func(int) int { return level }}, func(t *testing.T, c *nodetest.Cluster) {
			a := newCaller(t, c, 0, nil)
			a.put("a", "v")
			a.put("b", "v")
			for _, query := range append(weakScans, "limit=1") {
				if p := a.page(query + "&cursor=" + afterA); len(p.Items) != 1 || p.Items[0].Key != "b" {
					t.Errorf("version %d, %s: got %+v", level, query, p)
				}
				// While older nodes may run, they must be able to read every cursor.
				wantReleased := level < shardmap.CursorLevel || !strings.Contains(query, "consistency")
				if cursor := a.page(query).Cursor; (cursor == afterA) != wantReleased {
					t.Errorf("version %d, %s: the cursor is %s", level, query, cursor)
				}
			}
		})
	}
}

func TestDamagedAndForeignCursorsAreRefused(t *testing.T) {
	var foreign string
	for seed := range uint64(2) {
		withCluster(t, nodetest.Options{Nodes: 1, Seed: seed + 1}, func(t *testing.T, c *nodetest.Cluster) {
			a := newCaller(t, c, 0, nil)
			a.put("a", "v")
			a.put("b", "v")
			own := a.page(weakScans[0]).Cursor
			parts := strings.Split(own, ".") // the mark, the key, the token and the checksum
			refused := []string{own[:len(own)-1], parts[1] + ".", "." + parts[2]}
			if foreign != "" {
				refused = append(refused, foreign)
			}
			for _, cursor := range refused {
				a.do("GET", "/v1/kv?"+weakScans[0]+"&cursor="+cursor, "").wantProblem(400, "invalid")
			}
			foreign = own
		})
	}
}

func TestRR1_NoMadeUpCursorIsAccepted(t *testing.T) {
	withNode(t, func(t *testing.T, a *caller) {
		for _, key := range []string{"capital/france", "capital/japan/tokyo", "capital/peru"} {
			a.put(key, "v")
		}
		snapshot := "&snapshot=" + a.snapshot("")
		queries := []string{"limit=1", "limit=2&separator=/&prefix=capital/", "limit=1&consistent", "limit=1" + snapshot, weakScans[0]}
		issued := make([]string, len(queries))
		for i, query := range queries {
			issued[i] = a.page(query).Cursor
			if p := a.page(query + "&cursor=" + issued[i]); len(p.Items) != 1 {
				t.Fatalf("%s: the second page is %+v", query, p)
			}
		}
		refuse := func(query, cursor string) {
			a.do("GET", "/v1/kv?"+query+"&cursor="+url.QueryEscape(cursor), "").wantProblem(400, "invalid")
		}
		for _, word := range []string{"null", "undefined", "None", "nil", "true", "next", "0", "1000", "[object Object]"} {
			refuse("prefix=capital/", word)
			refuse("", word)
		}
		refuse("prefix=6", "None") // it decodes to a key with this prefix
		const alphabet = "ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789-_.~\n"
		random := nodetest.Rand(1)
		for n := 0; n < 10_000; {
			i := random.IntN(len(queries))
			cursor, at := issued[i], random.IntN(len(issued[i]))
			letter := string(alphabet[random.IntN(len(alphabet))])
			noise := make([]byte, 1+random.IntN(20))
			for j := range noise {
				noise[j] = byte(random.Uint32())
			}
			forms := []string{
				base64.RawURLEncoding.EncodeToString(noise), cursor[:at], cursor[at:],
				cursor[:at] + letter + cursor[at+1:], cursor[:at] + letter + cursor[at:], cursor[:at] + cursor[at+1:],
			}
			if damaged := forms[n%len(forms)]; damaged != "" && damaged != cursor {
				refuse(queries[i], damaged)
				n++
			}
		}
	})
}

func TestAScanContinuesAcrossTheEndOfAnUpgrade(t *testing.T) {
	level := shardmap.MarkedCursorLevel - 1
	withCluster(t, nodetest.Options{Nodes: 1, NewestLevel: func(int) int { return level }}, func(t *testing.T, c *nodetest.Cluster) {
		a := newCaller(t, c, 0, nil)
		for _, key := range []string{"a/1", "b", "c"} {
			a.put(key, "v")
		}
		queries := append([]string{"limit=1", "limit=1&separator=/"}, weakScans...)
		var cursors []string
		for _, query := range queries {
			cursors = append(cursors, a.page(query).Cursor)
		}
		if slices.ContainsFunc(cursors, func(cursor string) bool { return strings.HasPrefix(cursor, "c1.") }) {
			t.Fatalf("older nodes cannot read %q", cursors)
		}
		for _, key := range []string{"queue/1", "queue/2"} {
			a.put(key, "v")
		}
		// These scans delete what they have read. Their cursors cannot be made-up words.
		draining := make(map[string]string)
		for _, query := range []string{"limit=1&prefix=queue/", "limit=1&from=queue/&consistent", "limit=1&from=queue/&consistency=any"} {
			draining[query] = a.page(query).Cursor
		}
		const afterDeletedKey = "YS8y"
		if p := a.page("limit=1&cursor=" + afterDeletedKey); p.Items[0].Key != "b" {
			t.Errorf("during the upgrade, the page is %+v", p)
		}

		level++
		nodetest.Restart(t, c.Servers[0])
		c.AwaitServed(t)
		if _, err := c.FinishUpgrade(t); err != nil {
			t.Fatal(err)
		}
		a = newCaller(t, c, 0, nil)
		for i, query := range queries {
			if p := a.page(query + "&cursor=" + cursors[i]); p.Items[0].Key != "b" || !strings.HasPrefix(p.Cursor, "c1.") {
				t.Errorf("%s: after the upgrade, the page is %+v", query, p)
			}
		}
		a.do("DELETE", "/v1/kv/queue/1", "")
		for query, cursor := range draining {
			if p := a.page(query + "&cursor=" + cursor); p.Items[0].Key != "queue/2" {
				t.Errorf("%s: after the deleted key, the page is %+v", query, p)
			}
		}
		a.do("GET", "/v1/kv?prefix=queue/&cursor="+afterDeletedKey, "").wantProblem(400, "invalid")
		a.do("GET", "/v1/kv?cursor="+afterDeletedKey, "").wantAdvice(400, "invalid", "omit it to get the first page")
	})
}
