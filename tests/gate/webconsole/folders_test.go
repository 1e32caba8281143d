package webconsole

import (
	"fmt"
	"net/url"
	"slices"
	"strings"
	"testing"
)

func TestFoldersLeadToEveryKeyOnce(t *testing.T) {
	withNode(t, func(t *testing.T, b *browser) {
		want := []string{"/", "a", "a/", "a//b", "a/b/c", `"quoted"/k`, "bin\xff\x00/ +&#/k", markup + "/k"}
		for i := range 51 { // a page ends with a folder
			want = append(want, fmt.Sprintf("many/%02d/k", i))
		}
		for _, key := range want {
			b.put(key, "v")
		}
		var got []string
		for pages := []string{"/ui/data"}; len(pages) > 0; pages = pages[1:] {
			p := b.open(pages[0])
			for _, a := range p.all("#keys tbody a") {
				target, err := url.Parse(attribute(a, "href"))
				must(t, err)
				if key := target.Query().Get("key"); key != "" {
					got = append(got, key)
				} else {
					pages = append(pages, target.String())
				}
			}
			if next := p.link("Next"); next != "" {
				pages = append(pages, next)
			}
		}
		slices.Sort(got)
		if slices.Sort(want); !slices.Equal(got, want) {
			t.Errorf("the folders have the keys %q", got)
		}

		inner := b.open("/ui/data?prefix=a/b/").wantText(".trail", "All keys", "a/", "b/")
		b.open(b.open(inner.link("a/")).link("Flat")).wantText("#keys tbody", "a//b", "a/b/c")
		if links := b.open("/ui/data?prefix=" + strings.Repeat("/", 2000)).all(".trail a"); len(links) > 10 {
			t.Errorf("the trail has %d links", len(links))
		}
	})
}
