package console

import (
	"cmp"
	"context"
	"slices"
	"strings"

	"github.com/ringfort/ringfort/client"
)

// This file presents keys as a tree of folders.

const (
	defaultSeparator = "/"
	redisSeparator   = ":"
	// maxCrumbs bounds the trail, whose size would grow with the square of the prefix.
	maxCrumbs = 8
)

// tree divides the keys of a database into folders.
type tree struct {
	db        keySpace
	Separator string // never empty
	Chosen    string // the separator, if the URL names it; links then keep it
}

func treeOf(r *request) tree {
	chosen := parseKey(r.param("separator"))
	return tree{db: r.db, Separator: cmp.Or(chosen, defaultSeparator), Chosen: chosen}
}

// folderOf returns a key or a prefix up to and including its last separator.
func (t tree) folderOf(key string) string {
	last := strings.LastIndex(key, t.Separator)
	if last < 0 {
		return ""
	}
	return key[:last+len(t.Separator)]
}

func (t tree) folderURL(prefix string) string {
	var pairs []string
	if prefix != "" {
		pairs = append(pairs, "prefix", formatKey(prefix))
	}
	if t.Chosen != "" {
		pairs = append(pairs, "separator", formatKey(t.Chosen))
	}
	return t.db.URL("/ui/data", pairs...)
}

// trail returns links to the top and to the innermost folders that contain a prefix.
func (t tree) trail(prefix string) (links []link) {
	for folder := t.folderOf(prefix); folder != ""; {
		parent := t.folderOf(strings.TrimSuffix(folder, t.Separator))
		if len(links) == maxCrumbs-1 {
			parent = "" // the last link stands for all that remain
		}
		links = append(links, link{formatKey(folder[len(parent):]), t.folderURL(folder), folder == prefix})
		folder = parent
	}
	links = append(links, link{"All keys", t.folderURL(""), prefix == ""})
	slices.Reverse(links)
	return links
}

// chooseSeparator decides between the two usual separators, unless the URL has settled that. It takes
// the last one in the prefix, or else the one with which a page covers more keys.
func (l *keyList) chooseSeparator(ctx context.Context, r *request) error {
	if l.Chosen != "" || l.After != "" {
		return nil
	}
	if last := strings.LastIndexAny(l.Prefix, defaultSeparator+redisSeparator); last >= 0 {
		l.Separator = l.Prefix[last : last+1]
		return nil
	}
	bySlash, err := r.firstNames(ctx, l.Prefix, defaultSeparator)
	if err != nil || !slices.ContainsFunc(bySlash, func(name string) bool { return strings.Contains(name, redisSeparator) }) {
		return err
	}
	byColon, err := r.firstNames(ctx, l.Prefix, redisSeparator)
	bothFull := len(bySlash) > keysPerPage && len(byColon) > keysPerPage
	if len(byColon) < len(bySlash) || bothFull && byColon[keysPerPage] > bySlash[keysPerPage] {
		l.Separator = redisSeparator
	}
	return err
}

// firstNames returns the keys and folders of the first page, and the one after them.
func (r *request) firstNames(ctx context.Context, prefix, separator string) (names []string, _ error) {
	for item, err := range r.opts.Executor.List(ctx, prefix, separator, client.KeysOnly(), client.Limit(keysPerPage+1)) {
		if err != nil {
			return nil, err
		}
		names = append(names, item.Key)
	}
	return names, nil
}
