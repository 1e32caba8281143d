package webconsole

import (
	"fmt"
	"net/http"
	"net/url"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/ringfort/ringfort/node/config"
	"github.com/ringfort/ringfort/node/nodetest"
	"github.com/ringfort/ringfort/shardmap"
)

func TestBrowsingVisitsEveryKeyOnce(t *testing.T) {
	withNode(t, func(t *testing.T, b *browser) {
		var want, got []string
		for i := range 100 {
			want = append(want, fmt.Sprintf("p\xff/%03d\x00 +&\xfe", i))
			b.put(want[i], "v")
		}
		b.put("q", "outside")
		pages := 0
		for next := "/ui/data?prefix=" + url.QueryEscape(`"p\xff/"`); next != ""; pages++ {
			p := b.open(next)
			for _, a := range p.all("#keys tbody a") {
				target, err := url.Parse(attribute(a, "href"))
				must(t, err)
				got = append(got, target.Query().Get("key"))
			}
			next = p.link("Next")
		}
		if !slices.Equal(got, want) || pages != 2 {
			t.Errorf("%d pages have the keys %q", pages, got)
		}
	})
}

func TestValuesAreShownFaithfully(t *testing.T) {
	withCluster(t, nodetest.Options{Nodes: 1}, func(t *testing.T, c cluster, b *browser) {
		for _, tc := range []struct{ value, as, want string }{
			{"\n  text\n", "", "\n  text\n"},
			{`{"z":1.0,"a":[12345678901234567890,"<\u00e9"]}`, "", "{\n  \"z\": 1.0,\n  \"a\": [\n    12345678901234567890,\n    \"<\\u00e9\"\n  ]\n}"},
			{`{"z":1}`, "text", `{"z":1}`},
			{"a\x00\xff", "text", "00000000  61 00 ff" + strings.Repeat(" ", 42) + "|a..|\n"},
		} {
			b.put("k", tc.value)
			if got := rawText(b.open("/ui/data/key?key=k&as=" + tc.as).all("#value")[0]); got != tc.want {
				t.Errorf("%q is shown as %q, want %q", tc.value, got, tc.want)
			}
		}
		b.send("PUT", "/v1/kv/k?ttl=3h", "two\nlines")
		version, slot := strings.Trim(b.stored("k").Header.Get("ETag"), `"`), shardmap.SlotOf([]byte("k"))
		b.open("/ui/data").wantText("#keys", "k 9 B "+version+" 3 h two lines")
		b.open("/ui/data/key?key=k").wantText(".tiles", fmt.Sprintf("Version %s Size 9 B TTL 3 h Slot %d Shard %d", version, slot, c.shardAt(slot).Shard))
		b.get("/ui/data/key?key=none").want(http.StatusNotFound).wantText("#main", "does not exist")
	})
}

func TestLargeValuesMakeBoundedPages(t *testing.T) {
	withNode(t, func(t *testing.T, b *browser) {
		for key, value := range map[string]string{
			"text":   "x" + strings.Repeat("é", 300<<10),
			"binary": strings.Repeat("\xff", 600<<10),
			"nested": strings.Repeat("[", 2000) + strings.Repeat("]", 2000),
		} {
			b.put(key, value)
			p := b.open("/ui/data/key?as=json&key=" + key)
			if len(p.body) > 100<<10 || strings.ToValidUTF8(p.body, "") != p.body {
				t.Errorf("the page of %s has %d bytes, or a split character", key, len(p.body))
			}
		}
		b.open("/ui/data/key?key=text").wantText("#main", "first 64 KiB of 600 KiB")
		b.get("/ui/data/edit?key=text").want(http.StatusBadRequest).wantText("#main", "kvctl put")
		if size := len(b.open("/ui/data").body); size > 10<<10 {
			t.Errorf("the list has %d bytes", size)
		}
	})
}

func TestSavingChangesOnlyWhatWasEdited(t *testing.T) {
	withNode(t, func(t *testing.T, b *browser) {
		const key = "k\x00\xff\r\n +%&#"
		for _, value := range []string{
			"", "plain", "\nleading", "\n\ntrailing\n", " \ttab ", "dos\r\n", "mac\r", "nul\x00", "latin\xe9", "&amp;" + markup, "\ufeff\u2028\u0085\ufffe",
		} {
			for _, as := range []string{"", "text", "hex", "base64"} {
				b.send("PUT", "/v1/key"+keyQuery(key)+"&ttl=1h", value)
				before := b.stored(key).Header
				time.Sleep(time.Millisecond)
				b.open(b.open("/ui/data/key"+keyQuery(key)).link("Edit…")+"&as="+as).form().submit().follow().wantText("#main", "saved")
				b.wantStored(key, value)
				after := b.stored(key).Header
				if expires := after.Get("Ringfort-Expires"); expires != before.Get("Ringfort-Expires") || after.Get("ETag") == before.Get("ETag") {
					t.Fatalf("saving %q as %q changed %v to %v", value, as, before, after)
				}
			}
		}
		b.put("k", "one\n")
		edit := b.open("/ui/data/edit?key=k").form()
		edit.with("value", edit.fields["value"]+"two").submit().follow()
		b.wantStored("k", "one\ntwo")
	})
}

func TestCreatingAndDeleting(t *testing.T) {
	withNode(t, func(t *testing.T, b *browser) {
		const key = "id\x00\xff"
		create := b.open("/ui/data/new").form().with("key", `"id\x00\xff"`, "format", "hex", "value", "00 fg", "ttl", "2d")
		again := create.submit().want(http.StatusBadRequest).wantText("#main", "not valid hex").form()
		again.with("value", strings.Replace(again.fields["value"], "g", "f", 1)).submit().follow().wantText(".tiles", "TTL 2 days")
		b.wantStored(key, "\x00\xff")
		b.open(b.open("/ui/data/key"+keyQuery(key)).link("Delete…")).form().submit().follow().wantText("#main", "deleted", "does not exist")
		b.stored(key).want(http.StatusNotFound)
	})
}

func TestConflicts(t *testing.T) {
	withNode(t, func(t *testing.T, b *browser) {
		create := b.open("/ui/data/edit?key=k").form().with("value", "\nmine\n")
		b.put("k", "first")
		edit, remove := b.open("/ui/data/edit?key=k").form().with("value", "\nmine\n"), b.open("/ui/data/delete?key=k").form()
		b.put("k", "theirs")
		for _, f := range []form{create, edit, remove} {
			f.submit().want(http.StatusConflict).wantText("#conflict", "Conflict").wantText("#current", "theirs")
			b.wantStored("k", "theirs")
		}
		// The new form is for the version that it shows, and no later one.
		second := edit.submit().form()
		b.put("k", "later")
		second.submit().want(http.StatusConflict).wantText("#current", "later").form().submit().follow()
		b.wantStored("k", "\nmine\n")

		edit = b.open("/ui/data/edit?key=k").form()
		b.send("DELETE", "/v1/kv/k", "")
		gone := edit.submit().want(http.StatusConflict).wantText("#conflict", "has been deleted")
		b.stored("k").want(http.StatusNotFound)
		gone.form().submit().follow()
		b.wantStored("k", "\nmine\n")
	})
}

func TestARepeatedSubmitAppliesOnce(t *testing.T) {
	withNode(t, func(t *testing.T, b *browser) {
		create := b.open("/ui/data/new").form().with("key", "k", "value", "v")
		create.submit().follow()
		edit := b.open("/ui/data/edit?key=k").form().with("value", "w")
		edit.submit().follow()
		version := b.stored("k").Header.Get("ETag")
		if edit.submit().follow(); b.stored("k").Header.Get("ETag") != version {
			t.Error("the edit was applied twice")
		}
		b.send("DELETE", "/v1/kv/k", "")
		create.submit().want(http.StatusSeeOther)
		b.stored("k").want(http.StatusNotFound)
		b.open("/ui/data/new").form().with("key", "k", "value", "v").submit().follow()
		b.wantStored("k", "v")
	})
}

func TestAWriteInDoubtCanBeSubmittedAgain(t *testing.T) {
	withCluster(t, nodetest.Options{Nodes: 1}, func(t *testing.T, c cluster, b *browser) {
		b.put("k", "old")
		edit := b.open("/ui/data/edit?key=k").form().with("value", "new")
		c.Servers[0].HangApply()
		inDoubt := edit.submit().want(http.StatusFailedDependency).wantText("#main", "Outcome unknown")
		c.Servers[0].Unhang()
		b.wantStored("k", "new")
		// A refusal of a later attempt says nothing about the first one.
		refused := inDoubt.form().with("format", "hex").submit().wantText("#main", "Outcome unknown")
		refused.form().with("format", "text").submit().follow()
	})
}

func TestBadFormsAreRefused(t *testing.T) {
	withNode(t, func(t *testing.T, b *browser) {
		b.put("k", "v")
		edit := b.open("/ui/data/edit?key=k").form().with("value", "w")
		for _, field := range []string{"version", "form", "format"} {
			edit.with(field, "").submit().want(http.StatusBadRequest)
		}
		b.send("POST", edit.action, "value=w", "Content-Type: application/x-www-form-urlencoded").want(http.StatusBadRequest)
		edit.with("padding", strings.Repeat("x", 1<<20)).submit().want(http.StatusBadRequest).wantText("#main", "exceeds the limit")
		b.wantStored("k", "v")
	})
}

func TestFormsAndPagesAreCharged(t *testing.T) {
	o := nodetest.Options{Nodes: 1, Configure: func(_ int, c *config.Config) { c.MaxClientMemory = 32 << 20 }}
	withCluster(t, o, func(t *testing.T, _ cluster, b *browser) {
		// One request may take a ninth of the memory, which this page would exceed.
		b.put("k", strings.Repeat("\x00", 256<<10))
		b.get("/ui/data/edit?key=k&as=hex").want(http.StatusBadRequest)
		// Together, these would exceed all of it if it were not released.
		for range 20 {
			b.send("GET", "/ui/data/edit?key=k&as=base64", "").want(http.StatusOK)
		}
	})
}

func TestCollectionsAreShownButNotEdited(t *testing.T) {
	withCluster(t, nodetest.Options{Nodes: 1}, func(t *testing.T, c cluster, b *browser) {
		for _, tc := range []struct{ key, command, want string }{
			{"hash", "hset f <b>", "f <b>"}, {"set", "sadd m", "Member m"}, {"zset", "zadd 1.5 m", "m 1.5"}, {"stream", "xadd 7-1 f v", "7-1 f v"},
			{"list", "rpush" + strings.Repeat(" job", 1024) + " last", "0 job 1 job"},
		} {
			c.RunCommand(t, tc.key, tc.command)
			p := b.open("/ui/data/key?key=" + tc.key)
			if p.wantText("#elements", tc.want); p.link("Edit…") != "" {
				t.Errorf("the console offers to edit a %s", tc.key)
			}
			b.get("/ui/data/edit?key="+tc.key).want(http.StatusBadRequest).wantText("#main", "Redis "+tc.key)
			b.open("/ui/data/delete?key="+tc.key).wantText("#current", "Redis "+tc.key)
		}
		b.open(b.open("/ui/data/key?key=list").link("Next")).wantText("#elements", "Value 1024 last")
		b.open("/ui/data").wantText("#keys", "list 1025 elements")
	})
}
