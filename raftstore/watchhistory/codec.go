package watchhistory

import (
	"bytes"
	"encoding/binary"
	"errors"

	"github.com/ringfort/ringfort/raftstore/state"
	"github.com/ringfort/ringfort/shardmap"
)

// This file encodes one History. Numbers are varints, and strings and lists begin with their length.

// These are the flags of a change.
const (
	flagTxn = 1 << iota
	flagEphemeral

	knownFlags = 1<<iota - 1
)

var errMalformed = errors.New("a record is malformed")

func appendHistory(b []byte, h History) []byte {
	at := h.At
	b = appendBytes(b, []byte(at.Cluster))
	b = appendBytes(b, []byte(at.Node))
	b = appendNumbers(b, uint64(at.Shard), uint64(at.Replica), uint64(at.Slots.From), uint64(at.Slots.To))
	b = appendNumbers(b, at.Index, at.Term, at.Version, h.Floor, uint64(len(h.Entries)))
	for _, entry := range h.Entries {
		b = appendNumbers(b, uint64(len(entry)))
		for i := range entry {
			b = appendChange(b, &entry[i])
		}
	}
	return b
}

func appendChange(b []byte, c *state.Change) []byte {
	var flags uint64
	if c.Txn != nil {
		flags |= flagTxn
	}
	if c.Ephemeral {
		flags |= flagEphemeral
	}
	b = appendNumbers(b, uint64(c.Kind), flags, c.Version, c.Expires)
	b = appendBytes(appendBytes(b, c.Key), c.Value)
	if c.Txn != nil {
		b = appendNumbers(appendBytes(b, c.Txn.Attempt[:]), uint64(c.Txn.Slots))
	}
	return b
}

func appendNumbers(b []byte, numbers ...uint64) []byte {
	for _, n := range numbers {
		b = binary.AppendUvarint(b, n)
	}
	return b
}

func appendBytes(b, data []byte) []byte {
	return append(appendNumbers(b, uint64(len(data))), data...)
}

// decodeHistory returns a history that shares no memory with data, so that a buffer frees what it trims.
func decodeHistory(data []byte) (History, error) {
	d := decoder{rest: data}
	h := History{At: d.position(), Floor: d.number()}
	for n := d.number(); n > 0 && !d.failed; n-- {
		var entry []state.Change
		for n := d.number(); n > 0 && !d.failed; n-- {
			entry = append(entry, d.change())
		}
		h.Entries = append(h.Entries, entry)
	}
	if d.failed || len(d.rest) > 0 || !h.ordered() {
		return History{}, errMalformed
	}
	return h, nil
}

// ordered reports whether the versions are as a buffer needs them: they rise from the floor to the
// position, and the changes of one version are in one entry.
func (h History) ordered() bool {
	last := h.Floor
	for i, entry := range h.Entries {
		// After a merge, the first entry may begin below the floor.
		if len(entry) == 0 || entry[len(entry)-1].Version <= last || i > 0 && entry[0].Version <= last {
			return false
		}
		last = entry[0].Version
		for _, c := range entry {
			if c.Version < last {
				return false
			}
			last = c.Version
		}
	}
	return last <= h.At.Version
}

// decoder returns zero values once it has failed.
type decoder struct {
	rest   []byte
	failed bool
}

func (d *decoder) position() Position {
	return Position{
		Cluster: string(d.bytes()), Node: shardmap.NodeID(d.bytes()),
		Shard: shardmap.ShardID(d.number()), Replica: shardmap.ReplicaID(d.number()),
		Slots: shardmap.Arc{From: shardmap.Slot(d.upTo(shardmap.Slots)), To: shardmap.Slot(d.upTo(shardmap.Slots))},
		Index: d.number(), Term: d.number(), Version: d.number(),
	}
}

func (d *decoder) change() state.Change {
	kind, flags := state.ChangeKind(d.upTo(uint64(state.ChangeCollection))), d.upTo(knownFlags)
	c := state.Change{Kind: kind, Version: d.number(), Expires: d.number(), Key: d.bytes(), Value: d.bytes()}
	c.Ephemeral = flags&flagEphemeral != 0
	d.require(kind != 0)
	if flags&flagTxn != 0 {
		attempt := d.bytes()
		c.Txn = &state.TxnMark{Slots: int(d.upTo(shardmap.Slots))}
		d.require(len(attempt) == len(c.Txn.Attempt))
		copy(c.Txn.Attempt[:], attempt)
	}
	return c
}

func (d *decoder) require(ok bool) bool {
	d.failed = d.failed || !ok
	return !d.failed
}

func (d *decoder) number() uint64 {
	n, size := binary.Uvarint(d.rest)
	if !d.require(size > 0) {
		return 0
	}
	d.rest = d.rest[size:]
	return n
}

func (d *decoder) upTo(limit uint64) uint64 {
	n := d.number()
	if !d.require(n <= limit) {
		return 0
	}
	return n
}

func (d *decoder) bytes() []byte {
	n := d.number()
	if !d.require(n <= uint64(len(d.rest))) || n == 0 {
		return nil
	}
	data := bytes.Clone(d.rest[:n])
	d.rest = d.rest[n:]
	return data
}
