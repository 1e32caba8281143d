package rangeread

import (
	"encoding/base64"
	"fmt"
	"hash/crc32"
	"strconv"
	"strings"

	"github.com/ringfort/ringfort/client"
	"github.com/ringfort/ringfort/internal/clienthooks"
	"github.com/ringfort/ringfort/internal/kverr"
	"github.com/ringfort/ringfort/shardmap"
)

// Cursor is where a scan continues. The zero value is the beginning.
//
// Its text is cursorMark, a body, a dot and a checksum. The body is the key in base64, followed by a dot
// and the token if there is one, and then by consistentSuffix if the scan is consistent. The time by
// which it hides expired keys may precede that suffix, after timeMark. In a scan of a snapshot, snapshotMark and a checksum follow the key instead.
type Cursor struct {
	after string // the last key of the previous page
	// first is the position of the first page, if that was read at a weak level. No later page may
	// be older, because a watch from that position would never correct it.
	first client.Token
	// consistent means that all pages so far show one moment. Its position is then in first too, and
	// a later page shows the same moment unless it asks for less (RG2).
	consistent bool
	// expiredBy is the shard time of that moment, or 0. Without it, a later page would show the keys that had
	// expired between the last write and the first page.
	expiredBy uint64
	// snapshot is a checksum of the token of the snapshot that the first page was read from.
	snapshot string
}

const (
	cursorMark       = "c1."
	consistentSuffix = ".c"
	timeMark         = ".t-"
	snapshotMark     = "~"
)

// ParseCursor reads the result of [Cursor.String] (RR1).
func ParseCursor(text string) (Cursor, error) {
	if text == "" {
		return Cursor{}, nil
	}
	rest := strings.TrimPrefix(text, cursorMark)
	body := rest[:max(0, strings.LastIndexByte(rest, '.'))]
	c, ok := parseBody(body)
	if !ok || text != marked(body) {
		return Cursor{}, notACursor(text)
	}
	return c, nil
}

func parseBody(body string) (c Cursor, ok bool) {
	rest, snapshot, _ := strings.Cut(body, snapshotMark)
	key, token, hasToken := strings.Cut(rest, ".")
	token, consistent := strings.CutSuffix(token, consistentSuffix)
	token, expiredBy, timeErr := cutTime(token)
	after, keyErr := base64.RawURLEncoding.Strict().DecodeString(key)
	first, tokenErr := client.ParseToken(token)
	if keyErr != nil || timeErr != nil || tokenErr != nil || len(after) == 0 || hasToken && token == "" {
		return Cursor{}, false
	}
	if expiredBy != 0 {
		first = clienthooks.WithExpiredBy(first, expiredBy).(client.Token)
	}
	return Cursor{after: string(after), first: first, consistent: consistent, expiredBy: expiredBy, snapshot: snapshot}, true
}

func cutTime(text string) (token string, time uint64, err error) {
	token, digits, found := strings.Cut(text, timeMark)
	if found {
		time, err = strconv.ParseUint(digits, 10, 64)
	}
	return token, time, err
}

func notACursor(text string) error {
	return kverr.New(kverr.Invalid, "cursor: %.64q is not the cursor of a page; "+
		"pass the cursor of the previous page unchanged, or omit it to get the first page", text)
}

// IsZero reports whether the cursor is the beginning.
func (c Cursor) IsZero() bool { return c.after == "" }

// String returns the text of the cursor, which is empty for the zero value.
func (c Cursor) String() string {
	if c.IsZero() {
		return ""
	}
	return marked(c.body())
}

func (c Cursor) body() string {
	text := base64.RawURLEncoding.EncodeToString([]byte(c.after))
	if !c.first.IsZero() {
		text += "." + c.first.String()
	}
	if c.expiredBy != 0 {
		text += timeMark + strconv.FormatUint(c.expiredBy, 10)
	}
	if c.consistent {
		text += consistentSuffix
	}
	if c.snapshot != "" {
		text += snapshotMark + c.snapshot
	}
	return text
}

func marked(body string) string { return cursorMark + body + "." + checksum(body) }

func checksum(text string) string { return fmt.Sprintf("%08x", crc32.ChecksumIEEE([]byte(text))) }

// admits reports whether a page with this position is nowhere older than the first page.
func (c Cursor) admits(position client.Token) bool {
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
