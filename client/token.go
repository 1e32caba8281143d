package client

import (
	"cmp"
	"encoding/base64"
	"encoding/binary"
	"fmt"
	"hash/crc32"
	"iter"
	"slices"
	"sort"

	"github.com/ringfort/ringfort/internal/clienthooks"
	"github.com/ringfort/ringfort/shardmap"
)

// Token records which versions a reader has observed: it maps slot ranges to versions of
// the shards that own them. A Token is immutable. You can store its text form and use it in
// another process, even after shards have split or moved. The zero Token has observed
// nothing.
//
// Any token can be passed to [AtLeast] as a lower bound for a read. A token from a scan or
// a watch is an exact position, so it can also be passed to [From] to resume a watch
// without a gap. A token from a [Session] cannot.
type Token struct {
	cluster string
	exact   bool           // a position
	ranges  []versionRange // by slot, without overlaps; never changed
	// raises are still to be applied to ranges. Only a watch leaves any; see position. Call flat
	// before reading the ranges of a token that comes from the application.
	raises []versionRange

	consistent bool // it is from a consistent scan
	plain      bool // no page follows, so its text is that of a position, which every release can parse
	kept       []keptSnapshot
	expiredBy  uint64 // the shard time by which its scan has hidden expired keys; the text lacks it
	// expirations grow while its scan goes on. The text lacks them too.
	expirations *firstExpirations
}

func init() {
	clienthooks.ExpiredBy = func(token any) uint64 { return token.(Token).expiredBy }
	clienthooks.WithExpiredBy = func(token any, time uint64) any {
		t := token.(Token)
		t.expiredBy = time
		return t
	}
	clienthooks.FirstExpirations = func(token any) any { return token.(Token).expirations.proto() }
	clienthooks.IsPosition = func(token any) bool { return token.(Token).exact }
	clienthooks.PlainPosition = func(token any) string {
		t := token.(Token)
		t.plain = true
		return t.String()
	}
	clienthooks.ClusterOf = func(token any) string { return token.(Token).cluster }
	clienthooks.Position = func(cluster string, versions map[shardmap.Arc]uint64) any {
		t := Token{cluster: cluster, exact: true}
		for arc, version := range versions {
			t.ranges = raised(t.ranges, arc, version)
		}
		return t
	}
}

// flat returns the same token without raises.
func (t Token) flat() Token {
	if len(t.raises) > 0 {
		var ranges []versionRange
		for _, m := range withRaises(t.ranges, t.raises) {
			ranges = joined(ranges, m)
		}
		t.ranges = ranges
	}
	t.raises = nil
	return t
}

// versionRange is a version of the slots [from, to).
type versionRange struct {
	from, to shardmap.Slot
	version  uint64
}

// maxSessionRanges bounds a session's token. Beyond it neighbours are merged under the
// higher version: that asks for more than was seen, never for less.
const maxSessionRanges = 64

// IsZero reports whether the token is empty.
func (t Token) IsZero() bool { return len(t.ranges)+len(t.raises) == 0 }

// Versions returns an iterator over the token's slot ranges, in order, with the shard
// version observed for each.
func (t Token) Versions() iter.Seq2[shardmap.Arc, uint64] {
	return func(yield func(shardmap.Arc, uint64) bool) {
		for _, m := range t.flat().ranges {
			if !yield(shardmap.Arc{From: m.from, To: m.to}, m.version) {
				return
			}
		}
	}
}

// at is the version that the token has for a slot, 0 for none.
func (t Token) at(s shardmap.Slot) uint64 {
	if m, ok := findRange(t.flat().ranges, s); ok {
		return m.version
	}
	return 0
}

// expiryTime is the shard time of the token's moment, or the nearest that its text has: versions are shard times.
func (t Token) expiryTime() uint64 {
	return cmp.Or(t.expiredBy, t.most(shardmap.Arc{To: shardmap.Slots}))
}

// most is the highest version that the token has in an arc.
func (t Token) most(arc shardmap.Arc) (v uint64) {
	for _, m := range t.flat().ranges {
		if m.from < arc.To && arc.From < m.to {
			v = max(v, m.version)
		}
	}
	return v
}

func findRange(ranges []versionRange, s shardmap.Slot) (versionRange, bool) {
	i := sort.Search(len(ranges), func(i int) bool { return ranges[i].to > s })
	if i < len(ranges) && ranges[i].from <= s {
		return ranges[i], true
	}
	return versionRange{}, false
}

// raised returns the ranges with the slots of an arc raised to a version.
func raised(ranges []versionRange, arc shardmap.Arc, version uint64) []versionRange {
	out := make([]versionRange, 0, len(ranges)+2)
	at := arc.From // what of the arc is still to come
	for _, m := range ranges {
		if m.from >= arc.To || m.to <= arc.From {
			if m.from >= arc.To && at < arc.To {
				out = joined(out, versionRange{at, arc.To, version})
				at = arc.To
			}
			out = joined(out, m)
			continue
		}
		low, high := max(m.from, arc.From), min(m.to, arc.To)
		if m.from < low {
			out = joined(out, versionRange{m.from, low, m.version})
		}
		if at < low {
			out = joined(out, versionRange{at, low, version})
		}
		out = joined(out, versionRange{low, high, max(m.version, version)})
		at = high
		if m.to > high {
			out = joined(out, versionRange{high, m.to, m.version})
		}
	}
	if at < arc.To {
		out = joined(out, versionRange{at, arc.To, version})
	}
	return out
}

// joined appends a range, or makes it part of the last one.
func joined(ranges []versionRange, m versionRange) []versionRange {
	if n := len(ranges); n > 0 && ranges[n-1].to == m.from && ranges[n-1].version == m.version {
		ranges[n-1].to = m.to
		return ranges
	}
	return append(ranges, m)
}

// bounded merges neighbours until there are at most the given number: first those whose
// versions differ least.
func bounded(ranges []versionRange, most int) []versionRange {
	for len(ranges) > most {
		best, cost := 0, ^uint64(0)
		for i := range len(ranges) - 1 {
			a, b := ranges[i].version, ranges[i+1].version
			if c := max(a, b) - min(a, b); c < cost {
				best, cost = i, c
			}
		}
		ranges[best].to = ranges[best+1].to
		ranges[best].version = max(ranges[best].version, ranges[best+1].version)
		ranges = slices.Delete(ranges, best+1, best+2)
	}
	return ranges
}

// The text of a token is base64 of
//
//	+--------+------+---------+--------+-------+-----------------------------+---------+
//	| format | kind | cluster | id     | count | count x (slots passed over, | CRC-32C |
//	| u8 = 1 | u8   | u8      |        | uvar  |   slots, version), uvar     | u32 BE  |
//	+--------+------+---------+--------+-------+-----------------------------+---------+
//
// The kind tokenConsistent has its snapshots before the checksum. Each is the length and the beginning of
// a node's ID, the snapshot's ID, a count, and count x (slots passed over, slots). All numbers are uvars.
//
// In a tokenPosition from a consistent scan, count has one more byte than it needs. Every release reads
// that as the same number, whereas releases before 0.7.0 refuse any new kind or field (docs/design/snapshots.md).
const (
	tokenFormat     = 1
	tokenSession    = 0
	tokenPosition   = 1
	tokenConsistent = 2
	tokenSum        = 4

	uvarintContinues = 0x80
)

var castagnoli = crc32.MakeTable(crc32.Castagnoli)

// String returns the text form of the token, which consists of letters, digits, '-' and
// '_'. It returns "" for the zero Token.
func (t Token) String() string {
	if t.IsZero() {
		return ""
	}
	t = t.flat()
	kind := byte(tokenSession)
	if t.exact {
		kind = tokenPosition
	}
	if t.consistent && !t.plain {
		kind = tokenConsistent
	}
	b := append([]byte{tokenFormat, kind, byte(len(t.cluster))}, t.cluster...)
	b = binary.AppendUvarint(b, uint64(len(t.ranges)))
	if t.consistent && t.plain {
		b[len(b)-1] |= uvarintContinues
		b = append(b, 0)
	}
	var at shardmap.Slot
	for _, m := range t.ranges {
		b = binary.AppendUvarint(b, uint64(m.from-at))
		b = binary.AppendUvarint(b, uint64(m.to-m.from))
		b = binary.AppendUvarint(b, m.version)
		at = m.to
	}
	for i := 0; kind == tokenConsistent && i < len(t.kept); i++ {
		b = t.kept[i].appendTo(b)
	}
	b = binary.BigEndian.AppendUint32(b, crc32.Checksum(b, castagnoli))
	return base64.RawURLEncoding.EncodeToString(b)
}

func (k keptSnapshot) appendTo(b []byte) []byte {
	b = append(append(b, byte(len(k.node))), k.node...)
	b = binary.AppendUvarint(binary.AppendUvarint(b, k.id), uint64(len(k.slots)))
	var at shardmap.Slot
	for _, arc := range k.slots {
		b = binary.AppendUvarint(binary.AppendUvarint(b, uint64(arc.From-at)), uint64(arc.Len()))
		at = arc.To
	}
	return b
}

// MarshalText implements encoding.TextMarshaler.
func (t Token) MarshalText() ([]byte, error) { return []byte(t.String()), nil }

// UnmarshalText implements encoding.TextUnmarshaler.
func (t *Token) UnmarshalText(text []byte) error {
	parsed, err := ParseToken(string(text))
	if err == nil {
		*t = parsed
	}
	return err
}

// ParseToken parses the output of [Token.String]. It returns [ErrBadToken] for any other
// input.
func ParseToken(text string) (Token, error) {
	if text == "" {
		return Token{}, nil
	}
	b, err := base64.RawURLEncoding.Strict().DecodeString(text)
	if err != nil {
		return Token{}, badToken("token", "%s is not a valid token", quoteKey(text))
	}
	t, why := decodeToken(b)
	if why != "" {
		return Token{}, badToken("token", "%s is not a valid token: %s", quoteKey(text), why)
	}
	return t, nil
}

func decodeToken(b []byte) (t Token, why string) {
	if len(b) < 3+tokenSum {
		return Token{}, "it is too short"
	}
	body, sum := b[:len(b)-tokenSum], binary.BigEndian.Uint32(b[len(b)-tokenSum:])
	if crc32.Checksum(body, castagnoli) != sum {
		return Token{}, "its checksum is wrong"
	}
	if body[0] != tokenFormat || body[1] > tokenConsistent {
		return Token{}, fmt.Sprintf("this client does not support its format %d.%d", body[0], body[1])
	}
	t.exact, t.consistent = body[1] >= tokenPosition, body[1] == tokenConsistent
	r := tokenReader{rest: body[2:]}
	t.cluster = r.text()
	if body[1] == tokenPosition && r.isPadded() {
		t.consistent, t.plain = true, true
	}
	for arc := range r.arcs {
		version := r.number()
		if version >= 1<<53 {
			r.fail("it has an invalid version")
		}
		t.ranges = append(t.ranges, versionRange{arc.From, arc.To, version})
	}
	for body[1] == tokenConsistent && len(r.rest) > 0 {
		t.kept = append(t.kept, keptSnapshot{node: r.text(), id: r.number(), slots: slices.Collect(r.arcs)})
	}
	if len(r.rest) > 0 {
		r.fail("it has trailing bytes")
	}
	if r.problem != "" {
		return Token{}, r.problem
	}
	return t, ""
}

// tokenReader returns zero values after its first problem.
type tokenReader struct {
	rest    []byte
	problem string
}

func (r *tokenReader) fail(problem string) { r.rest, r.problem = nil, cmp.Or(r.problem, problem) }

func (r *tokenReader) number() uint64 {
	n, size := binary.Uvarint(r.rest)
	if size <= 0 {
		r.fail("it is truncated")
		return 0
	}
	r.rest = r.rest[size:]
	return n
}

// isPadded reports whether the next number has more bytes than it needs.
func (r *tokenReader) isPadded() bool {
	_, size := binary.Uvarint(r.rest)
	return size > 1 && r.rest[size-1] == 0
}

func (r *tokenReader) text() (s string) {
	if len(r.rest) == 0 || int(r.rest[0]) >= len(r.rest) {
		r.fail("it is truncated")
		return ""
	}
	end := 1 + int(r.rest[0])
	s, r.rest = string(r.rest[1:end]), r.rest[end:]
	return s
}

func (r *tokenReader) arcs(yield func(shardmap.Arc) bool) {
	count := r.number()
	if count == 0 || count > shardmap.Slots {
		r.fail("its number of slot ranges is invalid")
	}
	for at := uint64(0); count > 0; count-- {
		gap, width := r.number(), r.number()
		if at += gap + width; gap > shardmap.Slots || width == 0 || width > shardmap.Slots || at > shardmap.Slots {
			r.fail(fmt.Sprintf("it has slots beyond %d", shardmap.Slots-1))
		}
		if r.problem != "" || !yield(shardmap.Arc{From: shardmap.Slot(at - width), To: shardmap.Slot(at)}) {
			return
		}
	}
}

func badToken(op, format string, args ...any) *Error {
	return &Error{Op: op, Kind: ErrBadToken, Err: fmt.Errorf(format, args...)}
}
