package httpapi

import (
	"encoding/base64"
	"strings"

	"github.com/ringfort/ringfort/client"
	"github.com/ringfort/ringfort/shardmap"
)

// cursor is where a scan continues. Its text is the key in base64, followed by a dot and the token
// if there is one, and then by consistentSuffix if the scan is consistent. In a scan of a snapshot,
// snapshotMark and a checksum follow the key instead.
type cursor struct {
	after string // the last key of the previous page; empty for the first page
	// first is the position of the first page, if that was read at a weak level. No later page may
	// be older, because a watch from that position would never correct it.
	first client.Token
	// consistent means that the first page was a consistent scan. Its position is then in first too, and
	// every later page must show the same moment (RG2).
	consistent bool
	// snapshot is a checksum of the token of the snapshot that the first page was read from.
	snapshot string
}

const (
	consistentSuffix = ".c"
	snapshotMark     = "~"
)

func parseCursor(text string) (cursor, error) {
	rest, snapshot, _ := strings.Cut(text, snapshotMark)
	key, token, hasToken := strings.Cut(rest, ".")
	token, consistent := strings.CutSuffix(token, consistentSuffix)
	after, keyErr := base64.RawURLEncoding.Strict().DecodeString(key)
	first, tokenErr := client.ParseToken(token)
	if keyErr != nil || tokenErr != nil || hasToken && (key == "" || token == "") {
		return cursor{}, invalid.errorf("cursor: %.64q is not the cursor of a page", text)
	}
	return cursor{string(after), first, consistent, snapshot}, nil
}

func (c cursor) String() string {
	text := base64.RawURLEncoding.EncodeToString([]byte(c.after))
	if !c.first.IsZero() {
		text += "." + c.first.String()
	}
	if c.consistent {
		text += consistentSuffix
	}
	if c.snapshot != "" {
		text += snapshotMark + c.snapshot
	}
	return text
}

// admits reports whether a page with this position is nowhere older than the first page.
func (c cursor) admits(position client.Token) bool {
	type part struct {
		shardmap.Arc
		version uint64
	}
	var least []part
	for arc, version := range c.first.Versions() {
		least = append(least, part{arc, version})
	}
	for arc, version := range position.Versions() { // both are ordered by slot
		for len(least) > 0 && least[0].To <= arc.From {
			least = least[1:]
		}
		for i := 0; i < len(least) && least[i].From < arc.To; i++ {
			if version < least[i].version {
				return false
			}
		}
	}
	return true
}
