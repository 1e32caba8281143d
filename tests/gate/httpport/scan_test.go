package httpport

import (
	"fmt"
	"net/url"
	"slices"
	"strings"
	"testing"

	"github.com/ringfort/ringfort/node/nodetest"
)

type page struct {
	Items []struct {
		Key       string
		KeyBase64 []byte `json:"key_base64"`
		Value     *string
	}
	Prefixes []struct {
		Key       string
		KeyBase64 []byte `json:"key_base64"`
	}
	Cursor, Position string
}

func (a *caller) page(query string) page {
	a.t.Helper()
	return decode[page](a.t, a.do("GET", "/v1/kv?"+query, "").want(200).body)
}

// scan follows the cursors, and returns all keys and the length of each page.
func (a *caller) scan(query string) (keys []string, lengths []int) {
	a.t.Helper()
	for p := a.page(query); ; p = a.page(query + "&cursor=" + p.Cursor) {
		for _, item := range p.Items {
			keys = append(keys, item.Key+string(item.KeyBase64))
			if (item.Value == nil) != strings.Contains(query, "keys_only") {
				a.t.Fatalf("%s returned %+v", query, item)
			}
		}
		if lengths = append(lengths, len(p.Items)); p.Cursor == "" {
			return keys, lengths
		}
	}
}

func TestScansArePaged(t *testing.T) {
	withCluster(t, nodetest.Options{Shards: 4}, func(t *testing.T, c *nodetest.Cluster) {
		a := newCaller(t, c, 0, nil)
		all := []string{"a", "p/", "p/\x00", "p/1", "p/2", "p/\xfe", "p/\xff", "p0"}
		for _, key := range all {
			a.put(url.PathEscape(key), "v")
		}
		for _, tc := range []struct {
			query   string
			keys    []string
			lengths []int
		}{
			{"", all, []int{8}},
			{"prefix=p/&limit=3", all[1:7], []int{3, 3}},
			{"prefix=p/&limit=1&keys_only", all[1:7], []int{1, 1, 1, 1, 1, 1}},
			{"from=p/1&to=p/%FF&limit=2&consistency=session&session=1", all[3:6], []int{2, 1}},
			{"from=p0&consistency=bounded&max_age=1us", all[7:], []int{1}},
			{"prefix=none&consistency=any", nil, []int{0}},
			{"from=a&to=a", nil, []int{0}},
		} {
			if keys, lengths := a.scan(tc.query); !slices.Equal(keys, tc.keys) || !slices.Equal(lengths, tc.lengths) {
				t.Errorf("%s: got %q in pages of %v, want %q in %v", tc.query, keys, lengths, tc.keys, tc.lengths)
			}
		}
	})
}

func TestH6APageIsBoundedInBytes(t *testing.T) {
	withNode(t, func(t *testing.T, a *caller) {
		for i := range 5 {
			a.put(fmt.Sprint(i), strings.Repeat("x", 600<<10))
		}
		if _, lengths := a.scan(""); !slices.Equal(lengths, []int{2, 2, 1}) {
			t.Errorf("the pages have %v items", lengths)
		}
	})
}

func TestAWatchContinuesAScan(t *testing.T) {
	withCluster(t, nodetest.Options{Nodes: 1, Shards: 4}, func(t *testing.T, c *nodetest.Cluster) {
		a := newCaller(t, c, 0, nil)
		for _, key := range []string{"p/1", "p/2", "p/3"} { // the first page is empty, then complete, then partial
			position := a.page("prefix=p/&limit=1").Position
			a.put(key, "v")
			if set := a.watch("prefix=p/&position=" + position).change(); set.Changes[0].Key != key {
				t.Errorf("got %+v, want %s", set, key)
			}
		}
	})
}

func TestOtherWaysToListPointToPrefix(t *testing.T) {
	withNode(t, func(t *testing.T, a *caller) {
		a.put("dir/a", "v")
		a.get("dir/").wantAdvice(404, "not-found", "/v1/kv?prefix=")
		for _, target := range []string{"/v1/kv/", "/v1/kv/dir?recurse", "/v1/kv/dir/?keys"} {
			a.do("GET", target, "").wantAdvice(400, "invalid", "/v1/kv?prefix=")
		}
	})
}
