package client

import (
	"context"
	"iter"
	"slices"
	"strings"
)

// Entry is one result of [Client.List]: a key, or a prefix that stands for the keys below it.
type Entry struct {
	Item
	// IsPrefix reports that Key is a common prefix, which ends with the separator. Such an entry
	// has no value, version or expiration time.
	IsPrefix bool
}

// List returns an iterator over the direct children of prefix, in key order, like a directory
// listing. A key that contains separator after the prefix is not returned itself. Instead, the
// part up to and including that separator is returned once, with IsPrefix set. An empty
// separator groups nothing.
//
// List has the guarantees and options of [Client.Scan], except for [BySlot]. [Limit] counts
// entries, and [StartAfter] takes the Key of the last entry of the previous page.
func (c *Client) List(ctx context.Context, prefix, separator string, opts ...ScanOption) iter.Seq2[Entry, error] {
	return func(yield func(Entry, error) bool) {
		tree := hierarchy{len(prefix), separator}
		var cfg scanConfig
		for _, opt := range opts {
			opt.scan(&cfg)
		}
		unlimited := scanOption(func(c *scanConfig) {
			if c.limit = 0; c.bySlot {
				c.reject("BySlot cannot be used with list")
			}
			if strings.HasPrefix(c.startAfter, prefix) {
				if child, ok := tree.child(c.startAfter); ok && c.reverse && child != c.startAfter {
					c.startAfter = prefixEnd(child)
				}
			}
		})
		last, given := cfg.startAfter, uint64(0)
		for item, err := range c.Scan(ctx, Prefix(prefix), append(slices.Clip(opts), unlimited)...) {
			if err != nil {
				yield(Entry{}, err)
				return
			}
			entry := Entry{Item: item}
			if child, ok := tree.child(item.Key); ok {
				entry = Entry{Item{Key: child, Served: item.Served}, true}
			}
			if last != "" && (entry.Key == last || entry.Key < last != cfg.reverse) {
				continue
			}
			last = entry.Key
			if given++; !yield(entry, nil) || given == cfg.limit {
				return
			}
		}
	}
}

// hierarchy says how a listing groups keys. The zero value groups none.
type hierarchy struct {
	prefixLen int
	separator string
}

// child returns the common prefix that stands for a key, if there is one. The key must begin
// with the listing's prefix.
func (h hierarchy) child(key string) (string, bool) {
	if h.separator == "" {
		return "", false
	}
	i := strings.Index(key[h.prefixLen:], h.separator)
	if i < 0 {
		return "", false
	}
	return key[:h.prefixLen+i+len(h.separator)], true
}
