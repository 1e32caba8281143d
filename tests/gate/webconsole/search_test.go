package webconsole

import (
	"fmt"
	"net/http"
	"net/url"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/ringfort/ringfort/client"
	"github.com/ringfort/ringfort/internal/database"
	"github.com/ringfort/ringfort/node/nodetest"
)

func searchFor(pattern string) string { return "/ui/data?search=1&prefix=" + url.QueryEscape(pattern) }

// wantRows requires the names in the list of keys.
func (p page) wantRows(names string) page {
	p.browser.t.Helper()
	if got := p.text("#keys tbody .key"); got != names {
		p.failf("the rows are %q, want %q", got, names)
	}
	return p
}

func (b *browser) putAll(keys string) {
	b.t.Helper()
	for key := range strings.FieldsSeq(keys) {
		b.put(key, "v")
	}
}

func (b *browser) putNumbered(format string, n int) {
	b.t.Helper()
	for i := range n {
		b.put(fmt.Sprintf(format, i), "v")
	}
}

func (b *browser) putIn(db int, key string) {
	b.t.Helper()
	b.send("PUT", fmt.Sprint("/v1/key", keyQuery(key), "&database=", db), "v").want(http.StatusNoContent)
}

func TestTheSeparatorSuitsTheKeys(t *testing.T) {
	withNode(t, func(t *testing.T, b *browser) {
		b.putAll("at:noon logs/10:00 logs/11:00")
		b.open("/ui/data").wantRows("at: logs/")
		b.open("/ui/data?prefix=logs/").wantRows("10:00 11:00")

		b.putNumbered("sess:%02d", 60)
		b.putAll("user:1:name user:1:photo/small user::2")
		top := b.open("/ui/data").wantRows("at: logs/ sess: user:").wantText("#count", "4 folders; 66 keys in all")
		b.open(b.open(top.link("user:")).link("1:")).wantRows("name photo/small").wantText(".trail", "All keys user: 1:")
		first := b.open(top.link("sess:")).wantText("#count", "50 keys on this page; 60 keys in all")
		b.open(first.link("Next")).wantRows("50 51 52 53 54 55 56 57 58 59")

		// A choice lasts, also on the way back.
		logs := b.open(b.open("/ui/data?separator=/").link("logs/"))
		b.open(logs.link("All keys")).wantText("#keys tbody", "logs/ folder sess:00")
		b.open(b.open("/ui/data?prefix=u&separator=::").link("user::")).wantRows("2")
		b.get("/ui/data?separator=" + strings.Repeat("x", 5000)).want(http.StatusBadRequest)
	})
}

func TestBothSeparatorsMakeFoldersAtTheTop(t *testing.T) {
	withNode(t, func(t *testing.T, b *browser) {
		b.putNumbered("sess:%02d:cart", 60)
		b.putNumbered("user/%02d/name", 60)
		b.open("/ui/data").wantRows("sess: user/")

		want := []string{"sess:", "user/"}
		for i := range 55 { // the separator changes with each folder
			folder := fmt.Sprintf("z%02d%c", i, "/:"[i%2])
			b.putAll(folder + "a:b " + folder + "c/d")
			want = append(want, folder)
		}
		var got []string
		for next := "/ui/data"; next != ""; {
			p := b.open(next)
			got = append(got, strings.Fields(p.text("#keys tbody .key"))...)
			if next = p.link("Next"); strings.Contains(next, "separator") {
				p.failf("want no separator that the user has not chosen")
			}
		}
		if !slices.Equal(got, want) {
			t.Errorf("the folders are %q", got)
		}
	})
}

func TestPatternsFindKeys(t *testing.T) {
	withCluster(t, nodetest.Options{Nodes: 1}, func(t *testing.T, c cluster, b *browser) {
		b.putAll("sess:1 sess:2 sess:2:cart star*1 start user:1")
		c.RunCommand(t, "user:2", "hset f v")
		for pattern, want := range map[string]string{
			"*:1": "sess:1 user:1", "sess:?": "sess:1 sess:2", "*:[^1]": "sess:2 user:2", `star\**`: "star*1", "star*": "star*1 start", "start": "start",
		} {
			b.open(searchFor(pattern)).wantRows(want)
		}
		b.open(searchFor("user:?")).wantText("#keys tbody", "string user:2", "hash")
		b.open(searchFor("*none")).wantText(".empty", "No key matches")
		b.open(searchFor("*"+markup)).wantInert().wantText("#pattern", markup)
		b.get(searchFor(strings.Repeat("*", 300))).want(http.StatusBadRequest).wantText("#keys", "at most 256 bytes")

		// A prefix is literal as long as a key has it.
		b.open("/ui/data?prefix=star*").wantRows("star*1")
		guessed := b.open("/ui/data?prefix=sess:*").wantRows("sess:1 sess:2 sess:2:cart").wantText("#pattern", "taken as the pattern sess:*")
		b.open(guessed.link("Folders")).wantRows("1 2 2:")
	})
}

func TestASearchContinuesUntilItHasSeenEveryKey(t *testing.T) {
	withNode(t, func(t *testing.T, b *browser) {
		// These keys have the largest size, so that few exceed what one request may check.
		b.putNumbered("a%04d"+strings.Repeat("x", 4091), 1030)
		b.putNumbered("b%02d:hit", 55)
		b.putNumbered("b%02d:miss", 55)
		var want, got []string
		for i := range 55 {
			want = append(want, fmt.Sprintf("b%02d:hit", i))
		}
		p := b.open("/ui/data?view=flat&prefix=*:hit").wantText(".empty", "not finished").wantText("#unfinished", "1,024 keys")
		for p.link("Continue the search") != "" {
			p = b.open(p.link("Continue the search"))
			got = append(got, strings.Fields(p.text("#keys tbody .key"))...)
		}
		if !slices.Equal(got, want) || len(p.all("#unfinished")) > 0 {
			p.failf("the search has found %q", got)
		}
		b.open(b.open("/ui/data?prefix=b*").link("Next")).wantText("#keys tbody", "b25:hit")
		b.open("/ui/data?prefix=a").wantText("#count", "at least 256 keys in all")
	})
}

func TestASearchWithoutAShardIsNotEmpty(t *testing.T) {
	withCluster(t, nodetest.Options{Shards: 2}, func(t *testing.T, c cluster, b *browser) {
		b.put("k:1", "v")
		must(t, c.Servers[1].Stop())
		must(t, c.Servers[2].Stop())
		for _, target := range []string{searchFor("*:1"), "/ui/data?prefix=k:*"} {
			if p := b.open(target).wantText("#keys", "Not available"); len(p.all(".empty")) > 0 {
				p.failf("want no claim about the keys")
			}
		}
	})
}

func TestTheDataPageNamesTheDatabasesWithKeys(t *testing.T) {
	withNode(t, func(t *testing.T, b *browser) {
		wantHint := func(want string) {
			t.Helper()
			time.Sleep(3 * time.Second) // it is cached
			if p := b.open("/ui/data?database=1"); p.text("#databases a") != want {
				p.failf("want the databases %q", want)
			}
		}
		wantHint("")
		b.putIn(7, "k")
		b.putIn(7, "l")
		b.putIn(15, "k")
		wantHint("7 15")
		for _, key := range []string{"before", database.Marker + "07", "\xffafter"} {
			b.put(key, "v")
			wantHint("0 7 15")
			b.send("DELETE", "/v1/key"+keyQuery(key), "").want(http.StatusNoContent)
		}
		b.open(b.open("/ui/data").link("7")).wantRows("k l")
	})
}

func TestUI1_SearchesCountsAndHintsCoverOnlyReadableKeys(t *testing.T) {
	withSecureCluster(t, nodetest.Options{Nodes: 1, ReplicationFactor: 1}, func(t *testing.T, c cluster) {
		root, reader := c.withCertificate("root", 0), c.withToken("reader", 0)
		root.putAll("a/k a/folder/k b/secret b/other")
		root.putIn(7, "secret")
		root.open("/ui/data").wantText("#databases a", "0 7") // this fills the cache
		pages := []page{
			reader.open("/ui/data"),
			reader.open("/ui/data?prefix=a/").wantText("#count", "2 keys in all"),
			reader.open(searchFor("a/*k")).wantRows("a/folder/k a/k"),
			reader.open(searchFor("a/*t") + "&after=b").wantRows(""),
		}
		for _, target := range []string{searchFor("*t"), searchFor("[ab]/*"), searchFor("b/*"), "/ui/data?prefix=*", searchFor("a/?") + "&database=7"} {
			pages = append(pages, reader.get(target).want(http.StatusForbidden))
		}
		for _, p := range pages {
			if strings.Contains(p.body, "secret") || len(p.all("#databases")) > 0 {
				p.failf("want nothing about other keys")
			}
		}
	})
}

func TestUI8_NoWriterWaitsForAPageOfKeys(t *testing.T) {
	options := nodetest.Options{Nodes: 3, Shards: 4, Latency: time.Millisecond}
	withCluster(t, options, func(t *testing.T, c cluster, b *browser) {
		kv, err := client.Open(t.Context(), c.Servers[0].Address(), client.WithDialer(c.Dial))
		if err != nil {
			t.Fatal(err)
		}
		defer kv.Close()
		var writers sync.WaitGroup
		var stop atomic.Bool
		defer writers.Wait()
		defer stop.Store(true)
		for w := range 8 {
			writers.Go(func() {
				for !stop.Load() {
					var write client.Explanation
					if _, err := kv.Put(t.Context(), fmt.Sprint("busy/", w), nil, client.Explain(&write)); err != nil || write.Hold > 0 {
						t.Errorf("a write has waited for %v: %v", write.Hold, err)
						return
					}
				}
			})
		}
		for range 5 {
			b.open("/ui/data?prefix=busy/")
			b.open(searchFor("b*1"))
		}
	})
}

func TestASearchForAWordSuggestsAPattern(t *testing.T) {
	withNode(t, func(t *testing.T, b *browser) {
		b.putAll("hay hay:needle:1")
		for _, target := range []string{searchFor("needle"), "/ui/data?prefix=needle"} {
			b.open(b.open(target).wantText(".empty", "*needle*").link("*needle*")).wantRows("hay:needle:1")
		}
		if p := b.open(searchFor("pin*")); len(p.all(".empty a")) > 0 {
			p.failf("want no suggestion for a pattern")
		}
	})
}
