package httpport

import (
	"encoding/base64"
	"net/url"
	"strings"
	"testing"
	"time"

	"github.com/ringfort/ringfort/node/nodetest"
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
		queries := []string{"limit=1", "limit=2&separator=/&prefix=capital/", "limit=1&piecewise", "limit=1" + snapshot, weakScans[0]}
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

func TestRR1_ACursorWithoutAMarkIsRefused(t *testing.T) {
	withNode(t, func(t *testing.T, a *caller) {
		a.put("a", "v")
		const afterA = "YQ"
		a.do("GET", "/v1/kv?cursor="+afterA, "").wantAdvice(400, "invalid", "is not the cursor of a page")
	})
}
