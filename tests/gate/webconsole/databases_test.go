package webconsole

import (
	"net/http"
	"testing"
)

func TestDB3_PagesAndFormsStayInTheirDatabase(t *testing.T) {
	withNode(t, func(t *testing.T, b *browser) {
		b.put("a/k", "zero")
		p := b.open("/ui/data?database=7").wantText("#keys", "no keys yet")
		p = b.open(p.link("New key…")).form().with("key", "a/k", "value", "seven").submit().follow()
		for _, label := range []string{"Database 7", "a/", "All keys", "Flat", "a/k", "Edit…", "Cancel"} {
			p = b.open(p.link(label))
		}
		p.wantText("#value", "seven")
		p = b.open(p.link("Edit…")).form().with("value", "changed").submit().follow().wantText("#value", "changed")
		b.open(p.link("Delete…")).form().submit().follow().wantText("#main", "Database 7", "does not exist")
		b.wantStored("a/k", "zero")
		for _, db := range []string{"16", "all"} {
			b.get("/ui/data?database=" + db).want(http.StatusBadRequest)
		}
	})
}
