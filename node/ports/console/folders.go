package console

import (
	"slices"
	"strings"

	"github.com/ringfort/ringfort/internal/database"
)

// This file presents keys as a tree of folders.

const (
	// usualSeparators end folders unless the user chooses another.
	usualSeparators = "/:"
	// maxCrumbs bounds the trail, whose size would grow with the square of the prefix.
	maxCrumbs = 8
)

// tree divides the keys of a database into folders.
type tree struct {
	db        keySpace
	Separator string // never empty
	Either    bool   // a folder ends at the first of the usualSeparators, whichever that is
	Chosen    string // the separator, if the URL names it; links then keep it
}

// treeOf takes the last separator in the prefix, unless the URL names one.
func treeOf(r *request, prefix string) tree {
	t := tree{db: r.db, Chosen: parseKey(r.param("separator"))}
	switch last := strings.LastIndexAny(prefix, usualSeparators); {
	case t.Chosen != "":
		t.Separator = t.Chosen
	case last >= 0:
		t.Separator = prefix[last : last+1]
	default:
		t.Separator, t.Either = usualSeparators[:1], true
	}
	return t
}

// topFolderOf returns a key up to and including the first of the usualSeparators, or "" if it has none.
func topFolderOf(key string) string { return key[:strings.IndexAny(key, usualSeparators)+1] }

// folderLink leads to the folder in which a user who starts at the top finds a key.
func (r *request) folderLink(key string) *link {
	t := treeOf(r, topFolderOf(key))
	folder := t.folderOf(key)
	if folder == "" || !r.opts.Executor.Permits(r.ctx, [][]byte{database.Number(r.db).Bound([]byte(folder))}, false) {
		return nil
	}
	return &link{Label: formatKey(folder), URL: t.folderURL(folder)}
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
