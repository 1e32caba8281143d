package changes

import (
	"encoding/binary"

	"github.com/ringfort/ringfort/raftstore/state"
	"github.com/ringfort/ringfort/shardmap"
)

// This file is the stored form of a change. Numbers are varints, and strings begin with their length.

// These are the flags of a change.
const (
	flagTxn = 1 << iota
	flagEphemeral
	flagPrevious
	flagWasEphemeral

	knownFlags = 1<<iota - 1
)

// AppendChange appends what Decoder.Change reads.
func AppendChange(b []byte, c *state.Change) []byte {
	var flags uint64
	if c.Txn != nil {
		flags |= flagTxn
	}
	if c.Ephemeral {
		flags |= flagEphemeral
	}
	if c.Previous != nil {
		flags |= flagPrevious
	}
	if c.Previous != nil && c.Previous.Ephemeral {
		flags |= flagWasEphemeral
	}
	b = AppendNumbers(b, uint64(c.Kind), flags, c.Version, c.Expires)
	b = AppendBytes(AppendBytes(b, c.Key), c.Value)
	if c.Txn != nil {
		b = AppendNumbers(AppendBytes(b, c.Txn.Attempt[:]), uint64(c.Txn.Slots))
	}
	if p := c.Previous; p != nil {
		b = AppendBytes(AppendNumbers(b, p.Version, p.Expires), p.Data)
	}
	return b
}

// AppendNumbers appends what Decoder.Number reads.
func AppendNumbers(b []byte, numbers ...uint64) []byte {
	for _, n := range numbers {
		b = binary.AppendUvarint(b, n)
	}
	return b
}

// AppendBytes appends what Decoder.Bytes reads.
func AppendBytes(b, data []byte) []byte {
	return append(AppendNumbers(b, uint64(len(data))), data...)
}

// Decoder reads encoded fields. It returns zero values once it has failed.
type Decoder struct {
	// Copy makes the results independent of the input, whose memory they otherwise share.
	Copy bool

	rest   []byte
	failed bool
}

// NewDecoder returns a decoder at the start of data.
func NewDecoder(data []byte) *Decoder { return &Decoder{rest: data} }

// Failed reports whether any field was malformed.
func (d *Decoder) Failed() bool { return d.failed }

// More reports whether there is more to read.
func (d *Decoder) More() bool { return !d.failed && len(d.rest) > 0 }

// Require fails the decoder unless ok is true, and reports whether it can continue.
func (d *Decoder) Require(ok bool) bool {
	d.failed = d.failed || !ok
	return !d.failed
}

// Change reads a change.
func (d *Decoder) Change() state.Change {
	kind, flags := state.ChangeKind(d.UpTo(uint64(state.ChangeFlush))), d.UpTo(knownFlags)
	c := state.Change{Kind: kind, Version: d.Number(), Expires: d.Number(), Key: d.Bytes(), Value: d.Bytes()}
	c.Ephemeral = flags&flagEphemeral != 0
	d.Require(kind != 0)
	if flags&flagTxn != 0 {
		attempt := d.Bytes()
		c.Txn = &state.TxnMark{Slots: int(d.UpTo(shardmap.Slots))}
		d.Require(len(attempt) == len(c.Txn.Attempt))
		copy(c.Txn.Attempt[:], attempt)
	}
	if flags&flagPrevious != 0 {
		c.Previous = &state.Value{Version: d.Number(), Expires: d.Number(), Data: d.Bytes(), Ephemeral: flags&flagWasEphemeral != 0}
	}
	return c
}

// Number reads a number.
func (d *Decoder) Number() uint64 {
	n, size := binary.Uvarint(d.rest)
	if !d.Require(size > 0) {
		return 0
	}
	d.rest = d.rest[size:]
	return n
}

// UpTo reads a number that must not exceed limit.
func (d *Decoder) UpTo(limit uint64) uint64 {
	n := d.Number()
	if !d.Require(n <= limit) {
		return 0
	}
	return n
}

// Bytes reads a string, which is nil if it is empty.
func (d *Decoder) Bytes() []byte {
	n := d.Number()
	if !d.Require(n <= uint64(len(d.rest))) || n == 0 {
		return nil
	}
	data := d.rest[:n:n]
	d.rest = d.rest[n:]
	if d.Copy {
		return append([]byte(nil), data...)
	}
	return data
}
