package client

import (
	"context"
	"iter"
	"slices"
	"strings"

	"github.com/ringfort/ringfort/internal/database"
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
// The nodes skip over the keys below a child, so the cost depends on the number of entries.
//
// List has the guarantees and options of [Client.Scan], except for [BySlot]. [Limit] counts
// entries, and [StartAfter] takes the Key of the last entry of the previous page.
func (c *Client) List(ctx context.Context, prefix, separator string, opts ...ScanOption) iter.Seq2[Entry, error] {
	return func(yield func(Entry, error) bool) {
		tree := hierarchy{len(prefix), separator}
		c.scanInto(ctx, verbList, Prefix(prefix), append(slices.Clip(opts), tree), tree.asEntries(yield))
	}
}

// asEntries adapts the loop of a listing to the items of a scan.
func (h hierarchy) asEntries(yield func(Entry, error) bool) func(Item, error) bool {
	return func(item Item, err error) bool {
		_, isPrefix := h.child(item.Key)
		if isPrefix {
			item.Served.ShardVersion = 0 // its keys may be in any shard
		}
		return yield(Entry{item, isPrefix}, err)
	}
}

// hierarchy says how a listing groups keys. The zero value groups none.
type hierarchy struct {
	prefixLen int
	separator string
}

// scan implements ScanOption.
func (h hierarchy) scan(c *scanConfig) { c.tree = h }

func (h hierarchy) groups() bool { return h.separator != "" }

// child returns the common prefix that stands for a key with the listing's prefix, if there is one.
func (h hierarchy) child(key string) (string, bool) {
	if !h.groups() || len(key) < h.prefixLen {
		return "", false
	}
	i := strings.Index(key[h.prefixLen:], h.separator)
	if i < 0 {
		return "", false
	}
	return key[:h.prefixLen+i+len(h.separator)], true
}

// following narrows the keys to those whose entries come after start in the order of the scan.
func (h hierarchy) following(keys Keys, start string, reverse bool) Keys {
	if !reverse {
		return h.pastChild(keys.After(start), []byte(start), false)
	}
	// A child sorts before the keys below it, so it is still to come if start is one of those.
	if child, ok := h.child(start); ok && child != start {
		if start = database.PrefixEnd(child); start == "" {
			return keys
		}
	}
	return keys.before(start)
}

// upTo narrows the keys to those whose entries do not come after last in the order of the scan.
func (h hierarchy) upTo(keys Keys, last string, reverse bool) Keys {
	child, isPrefix := h.child(last)
	switch {
	case reverse:
		keys.from = max(keys.from, last)
	case !isPrefix:
		keys.to = last + "\x00"
	case database.PrefixEnd(child) != "":
		keys = keys.before(database.PrefixEnd(child))
	}
	return keys
}

// pastChild leaves out the keys of the child that last belongs to, if they come after last.
func (h hierarchy) pastChild(keys Keys, last []byte, reverse bool) Keys {
	if !h.groups() || reverse {
		return keys
	}
	if child, ok := h.child(string(last)); ok {
		end := database.PrefixEnd(child)
		keys.from = max(keys.from, end)
		keys.nothing = keys.nothing || end == "" || keys.to != "" && keys.from >= keys.to
	}
	return keys
}
