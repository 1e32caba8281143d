package exportline

import (
	"bytes"
	"encoding/base64"
	"encoding/json"
	"fmt"
	"strconv"
	"time"
	"unicode/utf8"

	"github.com/ringfort/ringfort/internal/collection"
	"github.com/ringfort/ringfort/internal/database"
)

// Expiry says when a key expires. It is zero for a key that does not.
type Expiry struct {
	At   time.Time
	Left time.Duration // at the time of the export; it is rounded up to a millisecond
}

// AppendString appends the line of a string under a stored key.
func AppendString(line []byte, key string, value []byte, expiry Expiry) []byte {
	return appendEnd(appendBytes(appendKey(line, key), "value", value), expiry)
}

// AppendPage appends the line of a page, which follows offset earlier elements of its collection.
func AppendPage(line []byte, key string, page *collection.Patch, offset int, expiry Expiry) []byte {
	elements, metadata := page.CutMetadata()
	line = appendArray(fmt.Appendf(appendKey(line, key), `"%s":`, FieldOf(page.Type)), page.Type, elements, appendElement)
	if page.Type == collection.Stream {
		line = fmt.Appendf(line, `,"last_id":"%s"`, page.LastID)
	}
	if len(metadata) > 0 {
		line = appendArray(append(line, `,"metadata":`...), page.Type, metadata, appendMetadata)
	}
	if offset > 0 {
		line = fmt.Appendf(line, `,"offset":%d`, offset)
	}
	if page.Incomplete {
		line = append(line, `,"more":true`...)
	}
	return appendEnd(line, expiry)
}

// FieldOf returns the name of the field with the elements of a type. Consul's records use "namespace".
func FieldOf(t collection.Type) string {
	if t == collection.Namespace {
		return "etcd"
	}
	return t.String()
}

type elementAppender func([]byte, collection.Type, collection.Element) []byte

func appendArray(line []byte, t collection.Type, elements []collection.Element, appendOne elementAppender) []byte {
	line = append(line, '[')
	for i, e := range elements {
		if i > 0 {
			line = append(line, ',')
		}
		line = appendOne(line, t, e)
	}
	return append(line, ']')
}

func appendKey(line []byte, stored string) []byte {
	db, key := database.Split(stored)
	if line = append(line, '{'); db != 0 {
		line = fmt.Appendf(line, `"db":%d,`, db)
	}
	return append(appendBytes(line, "key", []byte(key)), ',')
}

func appendEnd(line []byte, expiry Expiry) []byte {
	if expiry.Left > 0 {
		line = strconv.AppendInt(append(line, `,"ttl_ms":`...), int64((expiry.Left+time.Millisecond-1)/time.Millisecond), 10)
	}
	if !expiry.At.IsZero() {
		line = append(line, `,"expires":"`...)
		line = expiry.At.UTC().AppendFormat(line, time.RFC3339Nano)
		line = append(line, '"')
	}
	return append(line, '}', '\n')
}

// appendBytes appends a member: text as it is, and base64 under another name if the
// bytes are no text.
func appendBytes(line []byte, name string, raw []byte) []byte {
	line = append(append(line, '"'), name...)
	if !utf8.Valid(raw) {
		line = append(line, `_base64":"`...)
		line = base64.StdEncoding.AppendEncode(line, raw)
		return append(line, '"')
	}
	return appendText(append(line, `":`...), raw)
}

func appendText(line, raw []byte) []byte {
	if isPlain(raw) {
		line = append(append(line, '"'), raw...)
		return append(line, '"')
	}
	var b bytes.Buffer
	encoder := json.NewEncoder(&b)
	encoder.SetEscapeHTML(false)
	if err := encoder.Encode(string(raw)); err != nil {
		panic(err) // a string that is text can be encoded
	}
	return append(line, bytes.TrimSuffix(b.Bytes(), []byte("\n"))...)
}

// isPlain: nothing has to be escaped. U+2028 and U+2029 need not be.
func isPlain(raw []byte) bool {
	for _, c := range raw {
		if c < ' ' || c == '"' || c == '\\' {
			return false
		}
	}
	return true
}
