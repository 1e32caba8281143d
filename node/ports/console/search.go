package console

import (
	"context"
	"strings"
	"time"

	"github.com/ringfort/ringfort/client"
	"github.com/ringfort/ringfort/internal/database"
	"github.com/ringfort/ringfort/internal/kverr"
	"github.com/ringfort/ringfort/node/ports/resp/glob"
)

// This file searches and counts keys. Both must visit every key, so one request does only a part.

// allowance is how far a request may walk. The bytes of names also bound the work of matching them.
type allowance struct{ keys, nameBytes int }

var (
	searchAllowance = allowance{keys: 100_000, nameBytes: 4 << 20}
	countAllowance  = allowance{keys: 10_000, nameBytes: 1 << 20}
)

// countTimeout keeps a count, which nobody has asked for, from delaying the page.
const countTimeout = 500 * time.Millisecond

// walk says how far a request has come.
type walk struct {
	Keys     int
	Complete bool
	last     string // the last key that was visited
}

// walkKeys passes keys without their values to visit, until that declines one or the allowance is used
// up. Running out of time is no error once a key was visited, since the next request can continue there.
func (r *request) walkKeys(ctx context.Context, prefix, after string, most allowance, visit func(client.Item) bool) (w walk, _ error) {
	nameBytes := 0
	for item, err := range r.opts.Executor.Scan(ctx, client.Prefix(prefix), client.Piecewise(), client.StartAfter(after), client.KeysOnly(), client.Limit(most.keys+1)) {
		if w.Keys > 0 && ctx.Err() != nil {
			return w, nil
		}
		if err != nil {
			return w, err
		}
		if w.Keys == most.keys || nameBytes >= most.nameBytes || !visit(item) {
			return w, nil
		}
		w.Keys++
		w.last = item.Key
		nameBytes += len(item.Key)
	}
	w.Complete = true
	return w, nil
}

// countKeys returns nil if it has failed, which the page can do without.
func (r *request) countKeys(ctx context.Context, prefix string) *walk {
	ctx, cancel := context.WithTimeout(ctx, countTimeout)
	defer cancel()
	w, err := r.walkKeys(ctx, prefix, "", countAllowance, func(client.Item) bool { return true })
	if err != nil {
		return nil
	}
	return &w
}

func hasWildcard(text string) bool { return strings.ContainsAny(text, "*?[") }

func parsePattern(text string) (glob.Pattern, error) {
	pattern, refusal := glob.Parse([]byte(text))
	if refusal.IsError() {
		return "", kverr.New(kverr.Invalid, "%s; shorten it", strings.TrimPrefix(string(refusal.Text), "ERR "))
	}
	return pattern, nil
}

// suggestSearch offers to look within all keys for plain text that no key begins with.
func (l *keyList) suggestSearch(r *request) *link {
	plain := l.Text != "" && !hasWildcard(l.Text) && !strings.Contains(l.Text, `\`)
	if !plain || len(l.Rows) > 0 || l.After != "" || !r.opts.Executor.ReadsAll(r.ctx, database.Number(r.db)) {
		return nil
	}
	pattern := formatKey("*" + l.Text + "*")
	return &link{Label: pattern, URL: r.with("prefix", pattern, "search", "1")}
}

// search lists the keys that match a pattern. As with Redis's SCAN, the user must be allowed to read
// every key that begins like the pattern.
func (l *keyList) search(ctx context.Context, r *request, pattern glob.Pattern) error {
	l.Searched, l.Flat, l.Prefix = true, true, pattern.Prefix()
	if string(pattern) == l.Prefix+"*" { // every key matches, so reading the values wastes nothing
		return l.list(ctx, r)
	}
	var matches []client.Item
	w, err := r.walkKeys(ctx, l.Prefix, l.After, searchAllowance, func(item client.Item) bool {
		if !pattern.Matches(item.Key) {
			return true
		}
		if len(matches) == keysPerPage {
			return false
		}
		matches = append(matches, item)
		return true
	})
	if l.Search = &w; err != nil {
		return err
	}
	for _, item := range matches {
		if err := l.add(r, client.Entry{Item: item}); err != nil {
			return err
		}
	}
	if !w.Complete {
		l.next = w.last
	}
	return nil
}
