package webconsole

import (
	"fmt"
	"net/http"
	"net/url"
	"slices"
	"strings"
	"testing"

	kvv1 "github.com/ringfort/ringfort/api/kv/v1"
	"github.com/ringfort/ringfort/internal/collection"
	"github.com/ringfort/ringfort/node/nodetest"
)

// command is RunCommand for arguments that have white space.
func (c cluster) command(key, name string, args ...string) {
	c.t.Helper()
	conn := c.Conn(0)
	defer conn.Close()
	var words [][]byte
	for _, arg := range args {
		words = append(words, []byte(arg))
	}
	leaf := &kvv1.Leaf{Kind: kvv1.OperationKind_OPERATION_KIND_COLLECTION, Key: []byte(key), Value: collection.NewCommand(name, words...).Encode()}
	_, err := kvv1.NewKVClient(conn).Txn(c.t.Context(), &kvv1.TxnRequest{Txn: &kvv1.Txn{Then: []*kvv1.Leaf{leaf}}})
	must(c.t, err)
}

// wantElements requires the exact text of every name and value on a page.
func (p page) wantElements(want ...string) {
	p.browser.t.Helper()
	var got []string
	for _, n := range p.all("#elements pre") {
		got = append(got, rawText(n))
	}
	if !slices.Equal(got, want) {
		p.failf("the elements are %.300q, want %.300q", got, want)
	}
}

func TestElementsAreShownWhole(t *testing.T) {
	withCluster(t, nodetest.Options{Nodes: 1}, func(t *testing.T, c cluster, b *browser) {
		job := "\n two  spaces\t" + strings.Repeat("x", 200) + markup
		long := strings.Repeat(job, 10)
		c.command("hash", "hset", job, long)
		c.command("list", "rpush", job, long, job[:100]+"\xff")
		c.command("set", "sadd", job)
		c.command("zset", "zadd", "1", job)
		c.command("stream", "xadd", "1-1", "a b", "c", "a", job)
		open := func(key string) page { return b.open("/ui/data/key?key=" + key).wantInert() }
		open("hash").wantElements(job, long)
		open("list").wantElements(job, long, "0a 20 74 77 6f 20 20 73 70 61 63 65 73 09 "+strings.Repeat("78 ", 86)+"ff")
		open("set").wantElements(job)
		open("zset").wantElements(job)
		open("stream").wantElements("a b", "c", "a", job)
	})
}

func TestALargeElementIsShownWholeOnRequest(t *testing.T) {
	withCluster(t, nodetest.Options{Nodes: 1}, func(t *testing.T, c cluster, b *browser) {
		large := strings.Repeat("é", 100<<10)
		c.command("list", "rpush", large)
		p := b.open("/ui/data/key?key=list").wantText("#elements", "first 64 KiB of 200 KiB")
		b.open(p.link("Show all")).wantElements(large)
	})
}

func TestListsAreNumberedAcrossPages(t *testing.T) {
	withCluster(t, nodetest.Options{Nodes: 1}, func(t *testing.T, c cluster, b *browser) {
		c.RunCommand(t, "list", "rpush first removed"+strings.Repeat(" job", 1023)+" last")
		c.RunCommand(t, "list", "lrem 1 removed")
		next := b.open("/ui/data/key?key=list").wantText("#elements", "0 first 1 job").link("Next")
		if p := b.open(next).wantText("#elements", "1024 last"); p.text("#elements .notice") != "" {
			p.failf("want no warning")
		}
		c.RunCommand(t, "list", "lpush new")
		changed := b.open(next).wantText("#elements .notice", "indexes may have shifted")
		b.open(changed.link("First")).wantText("#elements", "0 new")
	})
}

func TestAStreamOffersOnlyPagesWithEntries(t *testing.T) {
	withCluster(t, nodetest.Options{Nodes: 1}, func(t *testing.T, c cluster, b *browser) {
		quarter := strings.Repeat("x", 64<<10)
		for range 4 { // they fill a page
			c.command("stream", "xadd", "*", "f", quarter)
		}
		c.RunCommand(t, "stream", "xgroup|create workers 0")
		if p := b.open("/ui/data/key?key=stream"); p.link("Next") != "" {
			p.failf("want no next page")
		}
		c.RunCommand(t, "stream", "xadd * f last")
		b.get(b.open("/ui/data/key?key=stream").link("Next")).want(http.StatusOK).wantElements("f", "last")
	})
}

func TestShowAllLeadsBackToItsElement(t *testing.T) {
	withCluster(t, nodetest.Options{Nodes: 1}, func(t *testing.T, c cluster, b *browser) {
		large := strings.Repeat("x", 70<<10)
		c.command("list", "rpush", "first", large, "last")
		p := b.open("/ui/data/key?key=list")
		_, anchor, _ := strings.Cut(attribute(p.all(".element a")[0], "href"), "#")
		if anchor == "" {
			p.failf("want a link to the element")
		}
		b.open(p.link("Show all")).wantText("#"+anchor+" pre", large)
	})
}

func TestALargeStringIsShownWholeOnRequest(t *testing.T) {
	withNode(t, func(t *testing.T, b *browser) {
		b.put("text", strings.Repeat("x", 300<<10)+"end")
		p := b.open("/ui/data/key?key=text").wantText("#main", "edits values of up to 256 KiB")
		b.open(p.link("Show all")).wantText("#value", "xend")

		// A browser would replace the last byte.
		b.put("mixed", strings.Repeat("x", 70<<10)+"\xff")
		b.open(b.open("/ui/data/key?key=mixed").link("Show all")).wantText("#value", "00011800 ff")
	})
}

func TestFieldsAreSortedAndCanBeFiltered(t *testing.T) {
	withCluster(t, nodetest.Options{Nodes: 1}, func(t *testing.T, c cluster, b *browser) {
		for batch := range 6 {
			var args []string
			for i := range 500 {
				args = append(args, fmt.Sprintf("f%04d", 500*batch+i), "v")
			}
			c.command("hash", "hset", args...)
		}
		fieldsOf := func(target string) (all []string) {
			for target != "" {
				p := b.open(target)
				fields := slices.DeleteFunc(strings.Fields(p.text("#elements pre")), func(text string) bool { return text == "v" })
				if !slices.IsSorted(fields) {
					p.failf("want the fields in order")
				}
				all = append(all, fields...)
				target = p.link("Next")
			}
			slices.Sort(all)
			return slices.Compact(all)
		}
		for filter, want := range map[string]int{"": 3000, "f1": 1000, "999": 3, "none": 0} {
			if got := len(fieldsOf("/ui/data/key?key=hash&filter=" + filter)); got != want {
				t.Errorf("%d fields contain %q, want %d", got, filter, want)
			}
		}
		b.open("/ui/data/key?key=hash&filter=999").wantElements("f0999", "v", "f1999", "v", "f2999", "v")
		b.open("/ui/data/key?key=hash&filter="+url.QueryEscape(markup)).wantInert().wantText("#elements .empty", "No field")
	})
}
