package webconsole

import (
	"fmt"
	"net/http"
	"net/url"
	"strings"
	"testing"
	"time"

	"github.com/ringfort/ringfort/node/nodetest"
)

// wantTTL requires what the page of a key says about its TTL.
func (p page) wantTTL(ttl string) page {
	p.browser.t.Helper()
	return p.wantText(".tiles", "TTL "+ttl+" Slot")
}

func TestReplacingAKeyStoresTheTypedTTL(t *testing.T) {
	withNode(t, func(t *testing.T, b *browser) {
		for i, tc := range []struct{ typed, theirs, want string }{{"7d", "8s", "7 days"}, {"7d", "none", "7 days"}, {"", "8s", "–"}} {
			key := fmt.Sprint("k", i)
			create := b.open("/ui/data/edit?key="+key).form().with("value", "mine", "ttl", tc.typed)
			b.send("PUT", "/v1/kv/"+key+"?ttl="+tc.theirs, "theirs").want(http.StatusNoContent)
			create.submit().want(http.StatusConflict).form().submit().follow()
			time.Sleep(9 * time.Second)
			b.open("/ui/data/key?key=" + key).wantTTL(tc.want)
		}
	})
}

func TestTheEditorKeepsSetsAndRemovesATTL(t *testing.T) {
	withNode(t, func(t *testing.T, b *browser) {
		b.send("PUT", "/v1/kv/k?ttl=90m", "v")
		for _, tc := range []struct{ typed, want string }{{"", "1 h 30 min"}, {"90s", "1 min 30 s"}, {"none", "–"}} {
			b.open("/ui/data/edit?key=k").form().with("ttl", tc.typed).submit().follow().wantTTL(tc.want)
		}
	})
}

func TestTheTTLOfAnyKeyCanBeSetAndRemoved(t *testing.T) {
	withCluster(t, nodetest.Options{Nodes: 1}, func(t *testing.T, c cluster, b *browser) {
		large := strings.Repeat("x", 300<<10)
		b.put("large", large)
		c.RunCommand(t, "hash", "hset f v")
		for _, key := range []string{"large", "hash"} {
			set := b.open("/ui/data/ttl?key="+key).form().with("ttl", "36h")
			set.submit().follow().wantTTL("1 day 12 h").wantText(".good", "TTL was changed")
			p := set.submit().follow()
			b.open(p.link("TTL…")).form().with("remove", "1").submit().follow().wantTTL("–")
		}
		b.wantStored("large", large)
		b.open("/ui/data/key?key=hash").wantText("#elements", "f v")
	})
}

func TestATTLIsChangedOnlyAsShownAndTyped(t *testing.T) {
	withNode(t, func(t *testing.T, b *browser) {
		b.send("PUT", "/v1/kv/k?ttl=1h", "v")
		f := b.open("/ui/data/ttl?key=k").form()
		for _, ttl := range []string{"", "0", "-1h", markup} {
			f.with("ttl", ttl).submit().want(http.StatusBadRequest).wantInert()
		}
		b.send("PUT", "/v1/kv/k?ttl=2h", "theirs")
		again := f.with("ttl", "7d").submit().want(http.StatusConflict).wantText("#current", "theirs").form()
		b.open("/ui/data/key?key=k").wantTTL("2 h")
		again.submit().follow().wantTTL("7 days")

		f = b.open("/ui/data/ttl?key=k").form().with("ttl", "1h")
		b.send("DELETE", "/v1/kv/k", "")
		f.submit().want(http.StatusConflict).wantText("#conflict", "deleted")
	})
}

func TestANewKeyGoesToTheDatabaseThatItsFormNames(t *testing.T) {
	withNode(t, func(t *testing.T, b *browser) {
		b.putIn(3, "k")
		create := b.open("/ui/data/new?database=7").form().with("key", "k", "value", "mine")
		create.with("database", "all").submit().want(http.StatusBadRequest)
		create.with("database", "3").submit().want(http.StatusConflict).form().with("key", "l").submit().follow().wantText("h1", "Database 3")
		b.open("/ui/data/key?key=l&database=3").wantText("#value", "mine")
		b.stored("l").want(http.StatusNotFound)
	})
}

func TestUI7_AnotherFormatConvertsTheTypedValue(t *testing.T) {
	withNode(t, func(t *testing.T, b *browser) {
		b.put("k", "old")
		hex := b.open("/ui/data/edit?key=k").form().with("value", "a\nb", "ttl", "1h", "as", "hex").submit().want(http.StatusOK).wantText("#text", "61 0a 62").form()
		b.wantStored("k", "old")
		for value, as := range map[string]string{"00 ff": "text", "6": "base64", strings.Repeat("00", 257<<10): "base64"} {
			hex.with("value", value, "as", as).submit().want(http.StatusBadRequest).wantText("#text", value)
		}
		hex.submit().follow().wantTTL("1 h")
		b.wantStored("k", "a\nb")
	})
}

func TestAKeyIsCreatedInItsFolder(t *testing.T) {
	withNode(t, func(t *testing.T, b *browser) {
		for folder, shown := range map[string]string{
			"名前\u3000太郎/": "名前\u3000太郎/", "👨\u200d👩\u200d👧/": "👨\u200d👩\u200d👧/",
			"a\u200db/": `"a\u200db/"`, "bin\xff/": `"bin\xff/"`, `"q"/`: `"\"q\"/"`,
		} {
			b.put(folder+"a", "v")
			list := b.open("/ui/data?prefix=" + url.QueryEscape(folder))
			create := b.open(list.link("New key…")).form()
			if create.fields["key"] != shown {
				t.Errorf("the folder %q is filled in as %q", folder, create.fields["key"])
			}
			create.with("key", create.fields["key"]+"b", "value", "new").submit().follow()
			b.wantStored(folder+"b", "new")
		}
	})
}

func TestAMessageIsShownOnlyWhileItIsTrue(t *testing.T) {
	withNode(t, func(t *testing.T, b *browser) {
		b.put("k", "v")
		for _, form := range []string{"edit", "delete"} {
			done := b.open("/ui/data/" + form + "?key=k").form().submit()
			done.follow().wantText(".good", " was ")
			b.put("k", "theirs")
			if p := done.follow(); p.text(".good") != "" {
				p.failf("want no message")
			}
		}
	})
}

func TestFormsTakeDurationsAsPagesShowThem(t *testing.T) {
	withCluster(t, nodetest.Options{Nodes: 1}, func(t *testing.T, c cluster, b *browser) {
		b.put("k", "v")
		set := func(ttl string) page { return b.open("/ui/data/ttl?key=k").form().with("ttl", ttl).submit() }
		for _, shown := range []string{"10 min", "45 s", "1 min 30 s", "1 h 30 min", "1 day 12 h", "7 days", "1,095 days"} {
			set(shown).follow().wantTTL(shown)
		}
		set("1h 30m").follow().wantTTL("1 h 30 min")
		for _, ambiguous := range []string{"1 30", "1h 30", "1,5 h", "1 month"} {
			set(ambiguous).want(http.StatusBadRequest).wantText(".bad", ambiguous)
		}
		set("99999d").want(http.StatusBadRequest).wantText(".bad", "36,500 days")
		b.open(c.expand("/ui/actions/cordon?node={n1}&for=90+minutes")).wantText("#effect", "For 90 minutes").wantText("#command", "--for 90m")
	})
}

func TestQuotesAreKeptUnlessTheNameNeedsThem(t *testing.T) {
	withNode(t, func(t *testing.T, b *browser) {
		for typed, key := range map[string]string{`"name"`: `"name"`, `""`: `""`, `"\x41\xFF"`: "A\xff", `" space"`: " space", `"\"q\""`: `"q"`} {
			b.open("/ui/data/new").form().with("key", typed, "value", typed).submit().follow()
			b.wantStored(key, typed)
		}
	})
}

func TestAReaderIsNotOfferedChanges(t *testing.T) {
	withSecureCluster(t, nodetest.Options{Nodes: 1}, func(t *testing.T, c cluster) {
		c.withCertificate(nodetest.Root, 0).put("a/k", "v")
		reader, editor := c.withToken("reader", 0), c.withToken("editor", 0)
		for label, target := range map[string]string{
			"Edit…": "/ui/data/key?key=a/k", "TTL…": "/ui/data/key?key=a/k", "Delete…": "/ui/data/key?key=a/k",
			"Create…": "/ui/data/key?key=a/new", "New key…": "/ui/data",
		} {
			if p := reader.get(target); p.link(label) != "" {
				p.failf("want no link %s", label)
			}
			form := editor.get(target).link(label)
			if p := editor.open(form); len(p.all("#read-only")) > 0 {
				p.failf("want no warning")
			}
			reader.open(form).wantText("#read-only", "None of your roles")
		}
	})
}
