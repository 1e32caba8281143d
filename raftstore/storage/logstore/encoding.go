package logstore

import (
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"

	"github.com/hashicorp/raft"
	"google.golang.org/protobuf/encoding/protowire"
)

// Layout of the database. Numbers are big-endian; kinds are on disk. Segments use these keys for
// records, and need none for entries.
//
//	00                                  → store format u32
//	01 | group u64 | kind u8            → the group's record of that kind
//	01 | group u64 | 10 | index u64     → log entry
//	02 | kind u8 | group u64 | replica u64 → what is known of a replica for ever
//
// Only the Pebble databases of earlier releases have keys of entries.
const (
	metaSpace   = 0x00
	groupSpace  = 0x01
	memberSpace = 0x02
)

type kind uint8

const (
	kindBoundary  kind = 2 // index and term below which nothing exists (L1), and whose log it is
	kindTerm      kind = 3 // CurrentTerm
	kindVote      kind = 4 // last vote: term and candidate in one value (S3)
	kindIngest    kind = 5 // a snapshot is being ingested (L2)
	kindCommitted kind = 6 // an index that is known to be committed
	kindEntry     kind = 16
)

// Kinds of a replica's records, in their own space.
const (
	kindRetired     kind = 1 // it was removed for ever (L2, F3)
	kindQuarantined kind = 2 // its data was found corrupt
)

const (
	recordKeyLen = 1 + 8 + 1
	entryKeyLen  = recordKeyLen + 8
	memberKeyLen = 1 + 1 + 8 + 8
)

var formatKey = []byte{metaSpace}

func recordKey(group uint64, k kind) []byte {
	b := make([]byte, 0, recordKeyLen)
	b = append(b, groupSpace)
	b = binary.BigEndian.AppendUint64(b, group)
	return append(b, byte(k))
}

func entryKey(group, index uint64) []byte {
	return binary.BigEndian.AppendUint64(recordKey(group, kindEntry), index)
}

// parsedKey is a key of a group; index is 0 unless it is an entry's.
type parsedKey struct {
	group uint64
	kind  kind
	index uint64
}

// parseKey takes a group's key apart. ok is false for any other form.
func parseKey(b []byte) (k parsedKey, ok bool) {
	if len(b) < recordKeyLen || b[0] != groupSpace {
		return parsedKey{}, false
	}
	k = parsedKey{group: binary.BigEndian.Uint64(b[1:]), kind: kind(b[9])}
	if k.kind != kindEntry {
		return k, len(b) == recordKeyLen
	}
	if len(b) != entryKeyLen {
		return parsedKey{}, false
	}
	k.index = binary.BigEndian.Uint64(b[10:])
	return k, true
}

func memberKey(k kind, m Member) []byte {
	b := append(make([]byte, 0, memberKeyLen), memberSpace, byte(k))
	b = binary.BigEndian.AppendUint64(b, m.Group)
	return binary.BigEndian.AppendUint64(b, m.Replica)
}

// parseMemberKey takes a replica's key apart. ok is false for any other form.
func parseMemberKey(b []byte) (k kind, m Member, ok bool) {
	if len(b) != memberKeyLen || b[0] != memberSpace {
		return 0, Member{}, false
	}
	return kind(b[1]), Member{binary.BigEndian.Uint64(b[2:]), binary.BigEndian.Uint64(b[10:])}, true
}

// Records are everything that is no entry. A record is sealed with a checksum
// over its key and value: it decides what may vote, and one that is read under
// another key or with another byte must not pass for a sound one.
//
//	sealed       format u8 | body | crc32c(key | format | body) u32
//	boundary     index u64 | term u64 | replica u64
//	term         term u64
//	vote         term u64 | candidate
//	ingest       index u64 | term u64
//	committed    index u64
//	retired      empty
//	quarantined  reason
const sealLen = 1 + 4

func seal(key, body []byte) []byte {
	b := make([]byte, 0, len(body)+sealLen)
	b = append(b, valueFormat)
	b = append(b, body...)
	return binary.BigEndian.AppendUint32(b, sealSum(key, b))
}

func sealSum(key, value []byte) uint32 {
	return crc32.Update(crc32.Checksum(key, castagnoli), castagnoli, value)
}

// unseal returns the body, which aliases value.
func unseal(key, value []byte) ([]byte, error) {
	if err := checkFormat(value); err != nil {
		return nil, err
	}
	if len(value) < sealLen {
		return nil, errTruncated
	}
	signed := value[:len(value)-4]
	if sealSum(key, signed) != binary.BigEndian.Uint32(value[len(signed):]) {
		return nil, errChecksum
	}
	return signed[1:], nil
}

// numbers encodes a body of fixed length.
func numbers(vs ...uint64) []byte {
	b := make([]byte, 0, 8*len(vs))
	for _, v := range vs {
		b = binary.BigEndian.AppendUint64(b, v)
	}
	return b
}

// readNumbers decodes one, and refuses one of another length.
func readNumbers(b []byte, vs ...*uint64) error {
	if len(b) != 8*len(vs) {
		return fmt.Errorf("got %d bytes, expected %d", len(b), 8*len(vs))
	}
	for i, v := range vs {
		*v = binary.BigEndian.Uint64(b[8*i:])
	}
	return nil
}

func encodeVote(v vote) []byte { return append(numbers(v.term), v.candidate...) }

// decodeVote copies.
func decodeVote(b []byte) (v vote, err error) {
	if len(b) < 8 {
		return vote{}, errTruncated
	}
	// Never nil: raft takes a nil candidate for "no vote in this term".
	return vote{term: binary.BigEndian.Uint64(b), candidate: append([]byte{}, b[8:]...)}, nil
}

// storeFormat is the format of the database as a whole; valueFormat begins every
// value. Format 2: boundaries name their replica, records are sealed, replicas
// are retired and not groups. Format 3: entries and request tables of format 3; it is
// that of a cluster of the first level, and each level above has the next one (formatOf).
//
// storeFormat is the one number that is checked before any group starts. It stands for
// the state database too: raise it with every format that changes in package state. A
// node that met the old format only when it applied would end itself, again at every
// start.
//
//	entry  format | type u8 | term uvarint | len(extensions) uvarint | extensions | data
//
// AppendedAt is not kept: it serves a metric only and followers never see it.
const (
	storeFormat uint32 = 3
	valueFormat byte   = 1
)

var (
	errFormat    = errors.New("unknown value format")
	errTruncated = errors.New("value is truncated")
	errChecksum  = errors.New("checksum mismatch")
)

// entrySize is the exact size of an encoded entry.
func entrySize(l *raft.Log) int {
	return 2 + protowire.SizeVarint(l.Term) + protowire.SizeVarint(uint64(len(l.Extensions))) + len(l.Extensions) + len(l.Data)
}

// appendEntryHead encodes what precedes an entry's data. Its index is stored beside it.
func appendEntryHead(b []byte, l *raft.Log) []byte {
	b = append(b, valueFormat, byte(l.Type))
	b = binary.AppendUvarint(b, l.Term)
	b = binary.AppendUvarint(b, uint64(len(l.Extensions)))
	return append(b, l.Extensions...)
}

// decodeEntry aliases b. Empty parts are nil.
func decodeEntry(b []byte, index uint64) (raft.Log, error) {
	if err := checkFormat(b); err != nil {
		return raft.Log{}, err
	}
	if len(b) < 2 {
		return raft.Log{}, errTruncated
	}
	l := raft.Log{Index: index, Type: raft.LogType(b[1])}
	b = b[2:]
	term, n := binary.Uvarint(b)
	if n <= 0 {
		return raft.Log{}, errTruncated
	}
	b = b[n:]
	ext, n := binary.Uvarint(b)
	if n <= 0 || ext > uint64(len(b)-n) {
		return raft.Log{}, errTruncated
	}
	b = b[n:]
	l.Term = term
	if ext > 0 {
		l.Extensions = b[:ext:ext]
	}
	if rest := b[ext:]; len(rest) > 0 {
		l.Data = rest
	}
	return l, nil
}

func checkFormat(b []byte) error {
	if len(b) == 0 {
		return errTruncated
	}
	if b[0] != valueFormat {
		return fmt.Errorf("%w %d", errFormat, b[0])
	}
	return nil
}
