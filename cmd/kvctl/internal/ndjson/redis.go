package ndjson

import (
	"encoding/base64"
	"fmt"
	"strconv"
	"strings"
	"time"
	"unicode/utf8"

	"github.com/ringfort/ringfort/cmd/kvctl/internal/textfile"
)

// redisMinTTL stands for a TTL of 0, which Redis reports for less than half a second.
const redisMinTTL = 500 * time.Millisecond

// redisRecord converts a line of redis-dump.
func redisRecord(m members) (*Record, error) {
	if m.text["type"] == "none" || m.text["ttl"] == "-2" {
		return nil, textfile.Errorf("--skip-bad skips such keys", "the key expired or was deleted before redis-dump read it")
	}
	record, err := m.record()
	if err == nil && m.nested {
		record.Value = nil
		record.Page, err = newPage(typeNamed(m.text["type"]), m.text["value"], 0, false)
	}
	if err != nil {
		return nil, err
	}
	if left, given := m.text["ttl"]; given && left != "-1" {
		seconds, err := strconv.ParseInt(left, 10, 64)
		if err != nil || seconds < 0 || seconds > maxTTL/1000 {
			return nil, fmt.Errorf("ttl is not a whole number of seconds from 0 to 100 years, or -1: %s", left)
		}
		record.TTL = max(time.Duration(seconds)*time.Second, redisMinTTL)
	}
	if size, notNumber := strconv.Atoi(m.text["size"]); notNumber == nil && !m.nested {
		record.Value, err = redisValue(string(record.Value), size)
	}
	return record, err
}

// redisValue undoes redis-dump -b, which writes lines of base64 without saying so. Only size
// reveals it: it counts the characters of the original value, and base64 is always longer.
func redisValue(text string, size int) ([]byte, error) {
	if size == len(text) || !strings.HasSuffix(text, "\n") {
		return []byte(text), nil
	}
	decoded, err := base64.StdEncoding.Strict().DecodeString(text)
	if err != nil {
		return []byte(text), nil
	}
	// How many bytes make a character depends on the locale of the dump.
	if size > len(decoded) || size*utf8.UTFMax < len(decoded) {
		return nil, textfile.Errorf(`dump the key again, or remove "size" to import the value as text`,
			"the value looks like base64 from redis-dump -b, but does not match its size, %d", size)
	}
	return decoded, nil
}
