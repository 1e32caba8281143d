package console

import (
	"slices"
	"strings"
)

// This file presents keys as a tree of folders.

const (
	folderSeparator = "/"
	// maxCrumbs bounds the trail, whose size would grow with the square of the prefix.
	maxCrumbs = 8
)

// folderOf returns a key or a prefix up to and including its last separator.
func folderOf(key string) string { return key[:strings.LastIndex(key, folderSeparator)+1] }

// trail returns links to the top and to the innermost folders that contain a prefix.
func (s keySpace) trail(prefix string) (links []link) {
	for folder := folderOf(prefix); folder != ""; {
		parent := folderOf(strings.TrimSuffix(folder, folderSeparator))
		if len(links) == maxCrumbs-1 {
			parent = "" // the last link stands for all that remain
		}
		links = append(links, link{formatKey(folder[len(parent):]), s.folderURL(folder), folder == prefix})
		folder = parent
	}
	links = append(links, link{"All keys", s.folderURL(""), prefix == ""})
	slices.Reverse(links)
	return links
}
