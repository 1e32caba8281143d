package httpport

import (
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
	for _, level := range []int{shardmap.PortsLevel, shardmap.CursorLevel} {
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
			key, token, _ := strings.Cut(own, ".")
			refused := []string{own[:len(own)-1], key + ".", "." + token}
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
