package webconsole

import (
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/ringfort/ringfort/node/nodetest"
)

func TestATakenNameCanBeChanged(t *testing.T) {
	withCluster(t, nodetest.Options{Nodes: 1}, func(t *testing.T, c cluster, b *browser) {
		b.send("PUT", "/v1/kv/string?ttl=1h", "theirs")
		c.RunCommand(t, "hash", "hset f v")
		for _, key := range []string{"string", "hash"} {
			taken := b.open("/ui/data/new").form().with("key", key, "value", "mine").submit().want(http.StatusConflict)
			again := taken.wantText("#conflict", "This name is taken").form()
			if again.fields["key"] != key || again.fields["database"] != "0" {
				taken.failf("want the name and the database as fields")
			}
			again.submit().want(http.StatusConflict)
			again.with("key", key+"2").submit().follow().wantTTL("–")
			b.wantStored(key+"2", "mine")
		}
		b.open("/ui/data/key?key=string").wantText("#value", "theirs").wantTTL("1 h")
	})
}

func TestAnExpiredKeyDoesNotComeBackAsPermanent(t *testing.T) {
	withNode(t, func(t *testing.T, b *browser) {
		b.send("PUT", "/v1/kv/k?ttl=90s", "v")
		edit := b.open("/ui/data/edit?key=k").wantText("#lifetime", "1 min 30 s").form().with("value", "mine")
		edit = edit.with("as", "hex").submit().wantText("#lifetime", "1 min 30 s").form()
		time.Sleep(2 * time.Minute)
		gone := edit.submit().want(http.StatusConflict).wantText("#conflict", "TTL is gone").form()
		refused := gone.submit().want(http.StatusBadRequest).wantText("#main", "or none").form()
		b.stored("k").want(http.StatusNotFound)
		refused.with("ttl", "1h").submit().follow().wantTTL("1 h").wantText("#value", "mine")

		edit = b.open("/ui/data/edit?key=k").form()
		b.send("DELETE", "/v1/kv/k", "")
		edit.submit().want(http.StatusConflict).form().with("ttl", "none").submit().follow().wantTTL("–")
	})
}

func TestAConflictIsShownUntilItIsResolved(t *testing.T) {
	withNode(t, func(t *testing.T, b *browser) {
		b.put("k", "old")
		edit := b.open("/ui/data/edit?key=k").form().with("value", "mine")
		b.put("k", "theirs")
		conflict := edit.submit().want(http.StatusConflict).form()
		for _, p := range []page{conflict.with("as", "hex").submit(), conflict.with("ttl", "soon").submit()} {
			p.wantText("#conflict", "replaces the current value").wantText("#current", "theirs").wantText("#save", "Replace")
		}
		b.put("k", "later")
		conflict.with("as", "hex").submit().wantText("#current", "later").form().submit().follow()
		b.wantStored("k", "mine")
	})
}

func TestASaveWithoutAnAnswerIsNotBlamedOnOthers(t *testing.T) {
	withNode(t, func(t *testing.T, b *browser) {
		b.put("k", "old")
		edit := b.open("/ui/data/edit?key=k").form().with("value", "first")
		edit.submit()
		// The script adds this field when it gets no answer.
		p := edit.with("unknown", "1", "value", "second").submit().want(http.StatusConflict).wantText("#conflict", "your earlier attempt")
		if strings.Contains(p.body, "omeone else") {
			p.failf("want no claim about the writer")
		}
	})
}
