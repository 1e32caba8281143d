package state

import (
	"bytes"
	"cmp"
	"encoding/binary"

	"github.com/ringfort/ringfort/internal/database"
	"github.com/ringfort/ringfort/internal/kverr"
	"github.com/ringfort/ringfort/shardmap"
)

// MaxStoredKeyBytes is the longest key together with the prefix of its database.
const MaxStoredKeyBytes = MaxKeyBytes + database.PrefixBytes

func keyTooLong(stored []byte) bool {
	return len(stored) > MaxKeyBytes && len(database.Key(stored)) > MaxKeyBytes
}

// Every key of the state store begins with its slot, so a shard is one
// contiguous span and a slot's data, indexes and history lie together:
//
//	 0        2      3
//	+--------+------+-----------------------------+
//	| slot   | kind | rest, by kind               |
//	| u16 BE | u8   |                             |
//	+--------+------+-----------------------------+
//	           0x00   the shard's own keys, under its first slot only:
//	                    0x01            the record
//	                    0x02            the applied position
//	                    0x03            the raft configuration
//	                    0x04 index u64  a page of the request table
//	                    0x05            the lease prefixes, if any
//	                    0x06 slot u16, attempt  an intent
//	                    0x07 slot u16, attempt  a transaction record
//	                    0x08 key        the registration of an ephemeral key
//	                    0x09            the fence of transactions, if any
//	                    0x0a            the switch of leader leases, if it is on
//	                    0x0b            the site mode and the cursors of a standby, if any
//	                    0x0d            the last switch of a restore, if any
//	           0x10   data: the user's key, to the end
//	           0x20   index of deadlines: deadline u64 BE, the user's key
//	           0x30   the owner of a collection: its ID; the value is the user's key
//	           0x31   a marker of garbage: due time u64 BE, the collection's ID
//	           0x32   a record of a collection: its ID, then see package collection
//	           0x38   the last head of a removed etcd namespace: its key
//	           0x40   room for history
//
// Kind 0x00 sorts first under a slot, so a shard's own keys are the first of its
// span. A span's bounds are bare slots, two bytes long.
const (
	kindOwn      = 0x00
	kindData     = 0x10
	kindDeadline = 0x20
	kindOwner    = 0x30
	kindMarker   = 0x31
	kindElement  = 0x32
	kindRemoved  = 0x38
	// kindHistory = 0x40 is taken.
)

const (
	ownRecord        = 0x01
	ownApplied       = 0x02
	ownConfiguration = 0x03
	ownRequests      = 0x04
	ownPrefixes      = 0x05
	ownIntents       = 0x06
	ownTxnRecords    = 0x07
	ownRegistrations = 0x08
	ownFence         = 0x09
	ownLeaseSwitch   = 0x0a
	ownSite          = 0x0b
	ownRestore       = 0x0d
)

const keyHeader = 3 // slot and kind

// IsElement reports whether a key of the store lies among the records of collections.
func IsElement(key []byte) bool { return len(key) >= keyHeader && key[keyHeader-1] == kindElement }

// IsData reports whether a key of the store, or a bound of a span, lies among the data keys.
func IsData(key []byte) bool { return len(key) >= keyHeader && key[keyHeader-1] == kindData }

// AreElements reports whether IsElement holds for all keys in [from, to).
func AreElements(from, to []byte) bool {
	return IsElement(from) && bytes.HasPrefix(to, from[:keyHeader])
}

// SlotFor is the slot under which a shard keeps a key. Keys of the system shard
// are not hashed: all of them lie in SystemSlot. Everywhere else the key's own
// hash decides, and the result may lie outside the shard's arc.
func SlotFor(shard shardmap.ShardID, key []byte) shardmap.Slot {
	if shard == shardmap.SystemShard {
		return shardmap.SystemSlot
	}
	return shardmap.SlotOf(key)
}

// DataKey appends the store's key of a user's key to dst.
func DataKey(dst []byte, slot shardmap.Slot, key []byte) []byte {
	return append(appendHeader(dst, slot, kindData), key...)
}

// ParseDataKey takes a data key apart; ok is false for every other key. The
// user's key aliases k.
func ParseDataKey(k []byte) (slot shardmap.Slot, key []byte, ok bool) {
	if len(k) <= keyHeader || keyTooLong(k[keyHeader:]) || k[2] != kindData {
		return 0, nil, false
	}
	slot = shardmap.Slot(binary.BigEndian.Uint16(k))
	if slot >= shardmap.SlotEnd {
		return 0, nil, false
	}
	return slot, k[keyHeader:], true
}

// DeadlineKey appends the key under which the index of deadlines has a user's key.
// Its value is deadlineFormat. An entry whose key was overwritten or deleted stays
// until a leader finds it: a plain put reads nothing, so it cannot know.
func DeadlineKey(dst []byte, slot shardmap.Slot, deadline uint64, key []byte) []byte {
	dst = binary.BigEndian.AppendUint64(appendHeader(dst, slot, kindDeadline), deadline)
	return append(dst, key...)
}

// ParseDeadlineKey takes a key of the index of deadlines apart; ok is false for
// every other key. The user's key aliases k.
func ParseDeadlineKey(k []byte) (slot shardmap.Slot, deadline uint64, key []byte, ok bool) {
	if len(k) <= keyHeader+8 || keyTooLong(k[keyHeader+8:]) || k[2] != kindDeadline {
		return 0, 0, nil, false
	}
	slot = shardmap.Slot(binary.BigEndian.Uint16(k))
	if slot >= shardmap.SlotEnd {
		return 0, 0, nil, false
	}
	return slot, binary.BigEndian.Uint64(k[keyHeader:]), k[keyHeader+8:], true
}

// DeadlineSpan is the index of deadlines of one slot, [from, to).
func DeadlineSpan(slot shardmap.Slot) (from, to []byte) {
	return appendHeader(nil, slot, kindDeadline), appendHeader(nil, slot, kindDeadline+1)
}

var deadlineFormat = []byte{1}

// Span is everything of an arc, [from, to): data and, if the arc is a shard's,
// the shard's own keys.
func Span(arc shardmap.Arc) (from, to []byte) {
	return appendSlot(nil, arc.From), appendSlot(nil, arc.To)
}

// SlotDataSpan is the data of one slot, [from, to).
func SlotDataSpan(slot shardmap.Slot) (from, to []byte) {
	return appendHeader(nil, slot, kindData), appendHeader(nil, slot, kindData+1)
}

// AppendDataEnd appends the end of SlotDataSpan to dst.
func AppendDataEnd(dst []byte, slot shardmap.Slot) []byte { return appendHeader(dst, slot, kindData+1) }

// RecordKey is where the shard whose arc begins at from keeps its record.
func RecordKey(from shardmap.Slot) []byte { return ownKey(from, ownRecord) }

// AppliedKey is where it keeps the position it has applied.
func AppliedKey(from shardmap.Slot) []byte { return ownKey(from, ownApplied) }

// ConfigurationKey is where it keeps its latest raft configuration.
func ConfigurationKey(from shardmap.Slot) []byte { return ownKey(from, ownConfiguration) }

// requestSpan is the request table, [from, to).
func requestSpan(slot shardmap.Slot) (from, to []byte) {
	return ownKey(slot, ownRequests), ownKey(slot, ownRequests+1)
}

// appendRequestKey appends the key of the page that the entry at index wrote.
func appendRequestKey(dst []byte, from shardmap.Slot, index uint64) []byte {
	dst = append(appendHeader(dst, from, kindOwn), ownRequests)
	return binary.BigEndian.AppendUint64(dst, index)
}

// parseRequestKey is its inverse.
func parseRequestKey(k []byte, from shardmap.Slot) (index uint64, ok bool) {
	if len(k) != keyHeader+1+8 || shardmap.Slot(binary.BigEndian.Uint16(k)) != from ||
		k[2] != kindOwn || k[3] != ownRequests {
		return 0, false
	}
	return binary.BigEndian.Uint64(k[keyHeader+1:]), true
}

func ownKey(from shardmap.Slot, what byte) []byte {
	return append(appendHeader(nil, from, kindOwn), what)
}

func appendHeader(dst []byte, slot shardmap.Slot, kind byte) []byte {
	return append(appendSlot(dst, slot), kind)
}

func appendSlot(dst []byte, slot shardmap.Slot) []byte {
	return binary.BigEndian.AppendUint16(dst, uint16(slot))
}

// SlotOfKey is the slot under which a key of the store lies.
func SlotOfKey(k []byte) (shardmap.Slot, error) {
	if len(k) < keyHeader {
		return 0, corrupt("key %x has no slot", k)
	}
	return shardmap.Slot(binary.BigEndian.Uint16(k)), nil
}

// A stored record: format u8 = 1, shard, from, to, arc epoch, member epoch,
// count of replicas as uvarints, then for each replica its id as uvarint, its
// role u8, and its node as uvarint length and bytes. That of a shard which was split, or
// made by a split, has more; see Lineage.
const recordFormat = 1

const minReplicaBytes = 4 // id, role, length, one byte of node

// ReadRecord reads the record of the shard whose arc begins at from; found is
// false when there is none.
func ReadRecord(r Reader, from shardmap.Slot) (rec shardmap.Record, found bool, err error) {
	rec, _, found, err = ReadLineage(r, from)
	return rec, found, err
}

func appendRecord(dst []byte, rec *shardmap.Record) []byte {
	return appendRecordFields(append(dst, recordFormat), rec)
}

func appendRecordFields(dst []byte, rec *shardmap.Record) []byte {
	for _, v := range [...]uint64{
		uint64(rec.Shard), uint64(rec.Arc.From), uint64(rec.Arc.To),
		rec.ArcEpoch, rec.MemberEpoch, uint64(len(rec.Replicas)),
	} {
		dst = binary.AppendUvarint(dst, v)
	}
	for _, m := range rec.Replicas {
		dst = binary.AppendUvarint(dst, uint64(m.ID))
		dst = append(dst, byte(m.Role))
		dst = binary.AppendUvarint(dst, uint64(len(m.Node)))
		dst = append(dst, m.Node...)
	}
	return dst
}

func decodeRecord(b []byte) (shardmap.Record, error) {
	c, err := open("stored record", b, recordFormat)
	if err != nil {
		return shardmap.Record{}, err
	}
	rec := c.record()
	if err := c.finish("stored record"); err != nil {
		return shardmap.Record{}, err
	}
	return rec, checkRecord(&rec)
}

// record reads what appendRecordFields wrote.
func (c *cursor) record() shardmap.Record {
	rec := shardmap.Record{
		Shard:       shardmap.ShardID(c.uvarint()),
		Arc:         shardmap.Arc{From: c.slot(), To: c.slot()},
		ArcEpoch:    c.uvarint(),
		MemberEpoch: c.uvarint(),
	}
	rec.Replicas = make([]shardmap.Replica, c.count(maxReplicas, minReplicaBytes))
	for i := range rec.Replicas {
		rec.Replicas[i] = shardmap.Replica{
			ID:   shardmap.ReplicaID(c.uvarint()),
			Role: shardmap.Role(c.byte()),
			Node: shardmap.NodeID(c.bytes(c.limited(maxNodeIDBytes))),
		}
	}
	return rec
}

// checkRecord is asserted when a record is written and when it is read back.
func checkRecord(rec *shardmap.Record) error {
	switch {
	case rec.Shard == 0 || !rec.Arc.Valid():
		return corrupt("record of shard %d with slot range %v", rec.Shard, rec.Arc)
	case (rec.Shard == shardmap.SystemShard) != rec.Arc.Contains(shardmap.SystemSlot),
		rec.Shard == shardmap.SystemShard && rec.Arc != shardmap.SystemArc:
		return corrupt("record of shard %d with slot range %v: slot %d is reserved for the system shard, which has no other slots",
			rec.Shard, rec.Arc, shardmap.SystemSlot)
	case len(rec.Replicas) == 0 || len(rec.Replicas) > maxReplicas:
		return corrupt("record of shard %d has %d replicas", rec.Shard, len(rec.Replicas))
	}
	for i, m := range rec.Replicas {
		if m.ID == 0 || m.Node == "" || len(m.Node) > maxNodeIDBytes || m.Role != shardmap.Voter && m.Role != shardmap.Learner {
			return corrupt("record of shard %d has a replica %d on node %q as %v", rec.Shard, m.ID, m.Node, m.Role)
		}
		for _, other := range rec.Replicas[:i] {
			if other.ID == m.ID || other.Node == m.Node {
				return corrupt("record of shard %d names replica %d on node %q twice", rec.Shard, m.ID, m.Node)
			}
		}
	}
	return nil
}

func (c *cursor) slot() shardmap.Slot { return shardmap.Slot(c.limited(uint64(shardmap.SlotEnd))) }

// A stored value:
//
//	+--------+-------+------------+-----------------+-------------+
//	| format | flags | version    | deadline        | data        |
//	| u8 = 1 | u8    | u64 BE     | u64 BE, if flag | to the end  |
//	+--------+-------+------------+-----------------+-------------+
//
// A flag may add a field of its own between version and data; a flag this build
// does not know makes the whole value unreadable, so it is refused as a format.
const (
	valueFormat      = 1
	valueHeader      = 10
	flagDeadline     = 0x01
	flagEphemeral    = 0x02
	flagCollection   = 0x04
	flagDataVersion  = 0x08 // a u64 BE follows the deadline; only under Rules7
	deadlineBytes    = 8
	dataVersionBytes = 8
)

// Value is a decoded stored value. Data aliases what was decoded.
type Value struct {
	Version uint64 // shard-time stamp of the write, 1 to MaxVersion
	Expires uint64 // shard time in µs from which the key is due; 0 for never
	Data    []byte
	// Ephemeral says that the key has a [Registration].
	Ephemeral bool
	// Collection says that Data is not a string, but the head of a collection; see [Value.Head].
	Collection bool
	// DataVersion is the version that wrote Data, if later ones have changed only the TTL. Otherwise it is 0.
	DataVersion uint64
}

// Written returns the version of the last write that was more than a new TTL.
func (v *Value) Written() uint64 { return cmp.Or(v.DataVersion, v.Version) }

// Due reports whether the value's deadline has come at shard time now.
func (v *Value) Due(now uint64) bool { return v.Expires != 0 && v.Expires <= now }

// AppendTo appends the stored form of the value to dst.
func (v *Value) AppendTo(dst []byte) []byte {
	flags := byte(0)
	if v.Expires != 0 {
		flags |= flagDeadline
	}
	setFlag(&flags, flagEphemeral, v.Ephemeral)
	setFlag(&flags, flagCollection, v.Collection)
	setFlag(&flags, flagDataVersion, v.DataVersion != 0)
	dst = append(dst, valueFormat, flags)
	dst = binary.BigEndian.AppendUint64(dst, v.Version)
	if v.Expires != 0 {
		dst = binary.BigEndian.AppendUint64(dst, v.Expires)
	}
	if v.DataVersion != 0 {
		dst = binary.BigEndian.AppendUint64(dst, v.DataVersion)
	}
	return append(dst, v.Data...)
}

// DecodeValue takes a stored value apart. The error is of kind Format for a
// format or flag of a newer build and Internal for a damaged value.
func DecodeValue(b []byte) (Value, error) {
	if _, err := open("stored value", b, valueFormat); err != nil {
		return Value{}, err
	}
	if len(b) < valueHeader {
		return Value{}, corrupt("stored value is truncated at %d bytes", len(b))
	}
	flags := b[1]
	if flags&^(flagDeadline|flagEphemeral|flagCollection|flagDataVersion) != 0 {
		return Value{}, kverr.New(kverr.Format, "stored value has flags %#x, which this version does not support", flags)
	}
	v := Value{Version: binary.BigEndian.Uint64(b[2:]), Data: b[valueHeader:], Ephemeral: flags&flagEphemeral != 0, Collection: flags&flagCollection != 0}
	if v.Version == 0 || v.Version > MaxVersion {
		return Value{}, corrupt("stored value has the invalid version %d", v.Version)
	}
	if flags&flagDeadline != 0 {
		if len(v.Data) < deadlineBytes {
			return Value{}, corrupt("stored value is truncated at %d bytes", len(b))
		}
		v.Expires, v.Data = binary.BigEndian.Uint64(v.Data), v.Data[deadlineBytes:]
		if v.Expires == 0 || v.Expires > MaxVersion {
			return Value{}, corrupt("stored value has the invalid expiration time %d", v.Expires)
		}
	}
	if flags&flagDataVersion != 0 {
		if len(v.Data) < dataVersionBytes {
			return Value{}, corrupt("stored value is truncated at %d bytes", len(b))
		}
		v.DataVersion, v.Data = binary.BigEndian.Uint64(v.Data), v.Data[dataVersionBytes:]
		if v.DataVersion == 0 {
			return Value{}, corrupt("stored value has the data version 0")
		}
	}
	return v, nil
}
