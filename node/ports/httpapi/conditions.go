package httpapi

import (
	"slices"
	"strconv"
	"strings"

	kvv1 "github.com/ringfort/ringfort/api/kv/v1"
	"github.com/ringfort/ringfort/raftstore/state"
)

const (
	ifMatch     = "If-Match"
	ifNoneMatch = "If-None-Match"

	ifUnmodifiedSince = "If-Unmodified-Since"
)

func etag(version uint64) string { return `"` + strconv.FormatUint(version, 10) + `"` }

// tags is the value of a conditional header.
type tags struct {
	given, any bool
	versions   []uint64 // of the tags that a key can have
}

func (t tags) match(version uint64) bool { return t.any || slices.Contains(t.versions, version) }

// tags parses If-Match or If-None-Match. As RFC 9110 requires, a weak tag counts only in the latter.
func (x *exchange) tags(name string) (tags, error) {
	values := x.r.Header.Values(name)
	list := strings.Join(values, ",")
	t := tags{given: len(values) > 0, any: list == "*"}
	if !t.given || t.any {
		return t, nil
	}
	for {
		tag, weak, rest, ok := cutTag(list)
		if !ok {
			return t, invalid.errorf(`%s must be * or an ETag with its double quotes, as in "17"`, name)
		}
		version, err := strconv.ParseUint(tag, 10, 64)
		if err == nil && version > 0 && version <= state.MaxVersion && tag[0] != '0' && (!weak || name == ifNoneMatch) {
			t.versions = append(t.versions, version)
		}
		if list = rest; list == "" {
			return t, nil
		}
	}
}

// cutTag removes the first entity tag from a list and returns it without its quotes. A tag may
// contain commas, and a list may have empty elements (RFC 9110, sections 8.8.3 and 5.6.1.2).
func cutTag(list string) (tag string, weak bool, rest string, ok bool) {
	const space, separators = " \t", " \t,"
	rest, weak = strings.CutPrefix(strings.TrimLeft(list, separators), "W/")
	rest, opened := strings.CutPrefix(rest, `"`)
	tag, rest, closed := strings.Cut(rest, `"`)
	rest = strings.TrimLeft(rest, space)
	return tag, weak, strings.TrimLeft(rest, separators), opened && closed && (rest == "" || rest[0] == ',')
}

// conditions returns both conditional headers.
func (x *exchange) conditions() (match, noneMatch tags, err error) {
	if match, err = x.tags(ifMatch); err == nil {
		noneMatch, err = x.tags(ifNoneMatch)
	}
	return match, noneMatch, err
}

// writeCondition returns the condition of a write, which a shard must be able to decide.
func (x *exchange) writeCondition() (_ kvv1.Condition, version uint64, _ error) {
	switch match, noneMatch, err := x.conditions(); {
	case err != nil:
		return 0, 0, err
	case noneMatch.given && (match.given || !noneMatch.any), len(match.versions) > 1:
		return 0, 0, invalid.errorf("a write accepts one condition: If-Match with one ETag or *, or If-None-Match: *; use a transaction for others")
	case noneMatch.any:
		return kvv1.Condition_CONDITION_ABSENT, 0, nil
	case match.any:
		return kvv1.Condition_CONDITION_PRESENT, 0, nil
	case !match.given:
		return kvv1.Condition_CONDITION_NONE, 0, nil
	case len(match.versions) == 0:
		return 0, 0, conditionFailed.errorf("If-Match has a weak ETag or one that is not a version, so no key can match it")
	default:
		return kvv1.Condition_CONDITION_VERSION, match.versions[0], nil
	}
}
