package httpapi

import (
	"cmp"
	"maps"
	"net/url"
	"slices"
	"strconv"
	"strings"
	"time"

	kvv1 "github.com/ringfort/ringfort/api/kv/v1"
	"github.com/ringfort/ringfort/client"
	"github.com/ringfort/ringfort/internal/text/kvjson"
	"github.com/ringfort/ringfort/node/ports/rangeread"
	"github.com/ringfort/ringfort/raftstore/state"
)

// query holds the parameters of a request.
type query map[string]string

// foreignParams has advice for the parameters of other stores.
var foreignParams = map[string]string{
	"recurse": "; to list or delete the keys with a prefix, use /v1/kv?prefix=PREFIX",
	"keys":    listingAdvice + "&keys_only",
}

// parseQuery refuses malformed, unknown and repeated parameters (H4). Of a parameter that may be
// repeated, the query holds the first value.
func parseQuery(raw string, accepted []string, repeatable ...string) (query, error) {
	values, err := url.ParseQuery(raw)
	if err != nil {
		return nil, invalid.errorf("the query is malformed: %v", err)
	}
	q := make(query, len(values))
	for _, name := range slices.Sorted(maps.Keys(values)) {
		switch {
		case !slices.Contains(accepted, name):
			return nil, invalid.errorf("unknown parameter %.64q; this route accepts %s%s", name, cmp.Or(strings.Join(accepted, ", "), "none"), foreignParams[name])
		case len(values[name]) > 1 && !slices.Contains(repeatable, name):
			return nil, invalid.errorf("the parameter %s is repeated", name)
		}
		q[name] = values[name][0]
	}
	return q, nil
}

func (q query) has(name string) bool {
	_, ok := q[name]
	return ok
}

// integer returns a parameter within [least, most], or otherwise if it is absent.
func (q query) integer(name string, otherwise, least, most int64) (int64, error) {
	if !q.has(name) {
		return otherwise, nil
	}
	n, err := strconv.ParseInt(q[name], 10, 64)
	if err != nil || n < least || n > most {
		return 0, invalid.errorf("%s: %.64q is not an integer from %d to %d", name, q[name], least, most)
	}
	return n, nil
}

// flag returns a boolean parameter, which is true if it has no value.
func (q query) flag(name string) (bool, error) {
	text, given := q[name]
	if text == "" {
		return given, nil
	}
	value, err := strconv.ParseBool(text)
	if err != nil {
		return false, invalid.errorf("%s: %.64q is not one of true, false, 1, 0", name, text)
	}
	return value, nil
}

// duration returns a parameter in the syntax of kvctl's TTLs.
func (q query) duration(name string) (time.Duration, error) {
	d, err := kvjson.ParseTTL(name, q[name])
	switch {
	case err != nil:
		return 0, invalid.errorf("%v", err)
	case d > state.MaxTTL:
		return 0, invalid.errorf("%s: %v exceeds the maximum of %v", name, d, state.MaxTTL)
	}
	return d, nil
}

// expiry returns what the parameter ttl asks for.
func (q query) expiry() (_ kvv1.Expiry, ttlMicros uint64, _ error) {
	switch ttl, given := q["ttl"]; {
	case !given || ttl == "none":
		return kvv1.Expiry_EXPIRY_NONE, 0, nil
	case ttl == "keep":
		return kvv1.Expiry_EXPIRY_KEEP, 0, nil
	}
	d, err := q.duration("ttl")
	return kvv1.Expiry_EXPIRY_AFTER, micros(d), err
}

// micros rounds up, so that a key never expires early.
func micros(d time.Duration) uint64 {
	return (uint64(d) + uint64(time.Microsecond) - 1) / uint64(time.Microsecond)
}

// consistency is what a read must reflect.
type consistency struct {
	level   kvv1.ReadLevel
	session uint64
	maxAge  time.Duration
}

var readLevels = map[string]kvv1.ReadLevel{
	"linearizable": kvv1.ReadLevel_READ_LEVEL_LINEARIZABLE,
	"session":      kvv1.ReadLevel_READ_LEVEL_SESSION,
	"bounded":      kvv1.ReadLevel_READ_LEVEL_BOUNDED_STALE,
	"any":          kvv1.ReadLevel_READ_LEVEL_ANY,
}

func (q query) consistency() (c consistency, err error) {
	name, known := q["consistency"], false
	if !q.has("consistency") {
		name = "linearizable"
	}
	switch c.level, known = readLevels[name]; {
	case !known:
		err = invalid.errorf("consistency: %.64q is not one of linearizable, session, bounded, any", name)
	case (name == "session") != q.has("session"):
		err = invalid.errorf("consistency=session and the parameter session require each other; its value is the highest %s header received, or 0", sessionHeader)
	case (name == "bounded") != q.has("max_age"):
		err = invalid.errorf("consistency=bounded and the parameter max_age require each other")
	case name == "session":
		var version int64
		version, err = q.integer("session", 0, 0, int64(state.MaxVersion))
		c.session = uint64(version)
	case name == "bounded":
		c.maxAge, err = q.duration("max_age")
	}
	return c, cmp.Or(err, q.checkSnapshot(c.level))
}

// rangeConsistency adds the parameters that only a scan or a count has.
func (q query) rangeConsistency(level consistency) (c rangeread.Consistency, err error) {
	c = rangeread.Consistency{Level: level.level, MaxAge: level.maxAge}
	if c.Piecewise, err = q.flag("piecewise"); err != nil {
		return c, err
	}
	if c.Consistent, err = q.flag("consistent"); err != nil {
		return c, err
	}
	if q.has("consistent") && !c.Consistent {
		c.Piecewise = true
	}
	if c.Piecewise && q.has("snapshot") {
		return c, invalid.errorf("a snapshot has its own moment; remove piecewise=true or consistent=false")
	}
	return c, c.Check()
}

// keys returns the selection of a scan or a watch. Without parameters, it is all keys.
func (q query) keys() (client.Keys, error) {
	ranged := q.has("from") || q.has("to")
	switch {
	case q.has("key") && (ranged || q.has("prefix")):
		return client.Keys{}, invalid.errorf("key cannot be combined with prefix, from or to")
	case q.has("key"):
		return client.Key(q["key"]), nil
	}
	return rangeread.Select(q["prefix"], q["from"], q["to"]), nil
}
