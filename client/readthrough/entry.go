package readthrough

import (
	"bytes"
	"errors"
	"fmt"
	"strconv"
	"strings"
	"time"

	"github.com/ringfort/ringfort/client"
)

// kind is what a key means to one cache.
type kind uint8

const (
	kindAbsent   kind = iota // the key does not exist
	kindValue                // the origin has this value
	kindNotFound             // the origin has no such key
	kindMismatch             // the key has an answer, but only for another shape
	kindClaim                // the key is being loaded
	kindChanging             // the origin is being changed
	// kindFoundNothing tells the waiters of one load its result, if that is not to be cached. To everybody
	// else, the key is missing.
	kindFoundNothing
)

// These begin the stored values, whose format the processes of different releases share. Release 0.9.0
// takes whatever begins with "nothing:" for a missing key, so it never reads a shape that it does not know.
// It takes the text up to the first space for the ID of a load, and reports a missing row if it meets an ID
// twice. Answers and notices therefore leave that text empty.
const (
	answersStart  = "nothing: entry:"    // followed by one or two answers; see appendAnswer
	changingStart = "nothing: changing:" // followed by the ID of a change, or by nothing
	claimStart    = "loading:"           // followed by claimData
	nothingStart  = "nothing:"           // likewise
)

// otherStarts is searched in order. The mismatches are the answers of release 0.9.0, which have no shape.
var otherStarts = [...]struct {
	text string
	kind kind
}{
	{claimStart, kindClaim}, {changingStart, kindChanging},
	{"value:", kindMismatch}, {"notfound:", kindMismatch}, {"nothing:retained:", kindMismatch},
	{nothingStart, kindFoundNothing},
}

// entry is the state of a key in the cluster, or the result of a load.
type entry struct {
	kind    kind
	data    []byte
	shape   uint64
	version uint64    // if it was read
	expires time.Time // likewise; the end of the TTL, without the retention

	retention time.Duration // for which the cluster keeps the value beyond its TTL
	carried   bool          // it was moved into a later write of the key, whose TTL is not its own
	failedAt  int64         // the shard time in microseconds at which a reload last failed, or 0

	// other is the answer for another shape that the key also holds. It is kept when this one is replaced,
	// or two versions of a program would keep evicting each other's values during a deployment.
	other *entry
}

// entryOf converts the results of a read for a cache of some shape.
func entryOf(item *client.Item, err error, shape uint64) (entry, error) {
	if errors.Is(err, client.ErrNotFound) {
		return entry{kind: kindAbsent}, nil
	}
	if err != nil {
		return entry{}, err
	}
	if answers, found := bytes.CutPrefix(item.Value, []byte(answersStart)); found {
		return chooseAnswer(item, answers, shape)
	}
	for _, start := range otherStarts {
		if data, found := bytes.CutPrefix(item.Value, []byte(start.text)); found {
			return entry{kind: start.kind, data: data, version: item.Version, expires: item.Expires}, nil
		}
	}
	return entry{}, ErrBadEntry
}

func chooseAnswer(item *client.Item, answers []byte, shape uint64) (entry, error) {
	own := entry{kind: kindMismatch, version: item.Version}
	var other *entry
	for len(answers) > 0 {
		e, rest, err := cutAnswer(item, answers)
		switch {
		case err != nil:
			return entry{}, err
		case e.shape == shape:
			own = e
		case other == nil:
			other = new(e)
			other.carried = true
		}
		answers = rest
	}
	own.other = other
	return own, nil
}

// appendAnswer writes "SHAPE:EXPIRES:RETENTION:FAILED:LENGTH:DATA", with times in microseconds. EXPIRES is 0
// unless the answer is carried, and LENGTH is one more than that of a value, or 0 for a missing row.
func (e *entry) appendAnswer(b []byte) []byte {
	var expires, length int64
	if e.carried {
		expires = e.expires.UnixMicro()
	}
	if e.kind == kindValue {
		length = int64(len(e.data)) + 1
	}
	width := 1
	if e.retention > 0 {
		width = 16 // Noting a failure must not grow the value, or a quota would refuse that.
	}
	b = fmt.Appendf(b, "%d:%d:%d:%0*d:%d:", e.shape, expires, e.retention.Microseconds(), width, e.failedAt, length)
	return append(b, e.data...)
}

func cutAnswer(item *client.Item, b []byte) (e entry, rest []byte, err error) {
	var shape, expires, retention, failedAt, length uint64
	for _, field := range [...]*uint64{&shape, &expires, &retention, &failedAt, &length} {
		text, after, found := bytes.Cut(b, []byte(":"))
		*field, err = strconv.ParseUint(string(text), 10, 64)
		if !found || err != nil {
			return entry{}, nil, ErrBadEntry
		}
		b = after
	}
	e = entry{
		kind: kindNotFound, shape: shape, version: item.Version, expires: time.UnixMicro(int64(expires)),
		retention: time.Duration(retention) * time.Microsecond, carried: expires != 0, failedAt: int64(failedAt),
	}
	if !e.carried {
		e.expires = item.Expires.Add(-e.retention)
	}
	if length == 0 {
		return e, b, nil
	}
	size := length - 1
	if size > uint64(len(b)) {
		return entry{}, nil, ErrBadEntry
	}
	e.kind, e.data = kindValue, b[:size:size]
	return e, b[size:], nil
}

// bytes returns what is stored for an answer.
func (e entry) bytes() []byte {
	b := e.appendAnswer([]byte(answersStart))
	if e.other != nil {
		b = e.other.appendAnswer(b)
	}
	return b
}

// claimData is the random ID of a load, a space, and the IDs of the loads that it waits for.
func claimData(id string, awaited []string) string {
	return id + " " + strings.Join(awaited, " ")
}

// claimID returns the load that has written a claim or found nothing.
func (e entry) claimID() string {
	if e.kind != kindClaim && e.kind != kindFoundNothing {
		return ""
	}
	id, _, _ := strings.Cut(string(e.data), " ")
	return id
}

// blockingClaims returns the loads that have to end before a claim does, including its own.
func (e entry) blockingClaims() []string {
	if e.kind != kindClaim {
		return nil
	}
	return strings.Fields(string(e.data))
}

// isAnswer reports whether the entry says what the origin has, or had if it has expired.
func (e entry) isAnswer() bool { return e.kind == kindValue || e.kind == kindNotFound }

// outlivesTTL reports whether the cluster may still have an answer after it has expired.
func (e entry) outlivesTTL() bool { return e.retention > 0 || e.carried }
