package restores

import (
	"bytes"
	"encoding/json"
	"sync"

	"github.com/cespare/xxhash/v2"

	"github.com/ringfort/ringfort/cluster/backup"
	"github.com/ringfort/ringfort/shardmap"
)

// blockSlots is the unit of a restore's progress. A checkpoint thus has at most 256 entries.
const blockSlots = 64

// MaxParts is how many processes can share a restore.
const MaxParts = 64

// PartEnd returns the end of part i of n, from 1. Parts have whole blocks, so that checkpoints cover them.
func PartEnd(i, n int) shardmap.Slot {
	return shardmap.Slot(i * (shardmap.Slots / blockSlots) / n * blockSlots)
}

// tally describes the keys that a restore has dealt with.
type tally struct {
	Records    int64 `json:"records,omitempty"` // these are as in Restored
	Expiring   int64 `json:"expiring,omitempty"`
	Due        int64 `json:"due,omitempty"`
	Incomplete int64 `json:"incomplete,omitempty"`
	Bytes      int   `json:"bytes,omitempty"` // of progress
	// Digest is the sum of digestOf for each key and its version in the target.
	Digest uint64 `json:"digest,omitempty"`

	existing, present int64
}

func (t *tally) add(more tally) {
	t.Records += more.Records
	t.Expiring += more.Expiring
	t.Due += more.Due
	t.Incomplete += more.Incomplete
	t.Bytes += more.Bytes
	t.Digest += more.Digest
	t.existing += more.existing
	t.present += more.present
}

// digestOf multiplies two odd numbers, so that no other version of a key has the same digest.
func digestOf(key string, version uint64) uint64 {
	return (xxhash.Sum64String(key) | 1) * (2*version + 1)
}

// Checkpoint records the blocks of slots whose keys a full restore has written, apart from those that changed
// after the backup. It is only a hint: a block is skipped if the target still has exactly these keys and
// versions (BK7). It is safe for concurrent use, and a nil Checkpoint records nothing.
type Checkpoint struct {
	mu    sync.Mutex
	state checkpointState
}

type checkpointState struct {
	Source string                  `json:"source"`
	Blocks map[shardmap.Slot]tally `json:"blocks"` // by their first slots
}

// NewCheckpoint continues from a result of Encode, if that is intact and has the same source. The
// source must identify the backup and everything else that decides what is written for its records.
func NewCheckpoint(source string, saved []byte) *Checkpoint {
	var state checkpointState
	checksum, data, _ := bytes.Cut(saved, []byte(" "))
	if backup.Checksum(data) != string(checksum) || json.Unmarshal(data, &state) != nil || state.Source != source || state.Blocks == nil {
		state = checkpointState{source, make(map[shardmap.Slot]tally)}
	}
	return &Checkpoint{state: state}
}

// Encode returns the progress so far.
func (c *Checkpoint) Encode() []byte {
	c.mu.Lock()
	defer c.mu.Unlock()
	data, _ := json.Marshal(c.state) // strings and integers always have an encoding
	return append([]byte(backup.Checksum(data)+" "), data...)
}

// covers is false for a block that the rounds of the change index divide.
func (c *Checkpoint) covers(slots shardmap.Arc) bool { return c != nil && slots.Len() == blockSlots }

func (c *Checkpoint) get(slots shardmap.Arc) (t tally, found bool) {
	if c.covers(slots) {
		c.mu.Lock()
		defer c.mu.Unlock()
		t, found = c.state.Blocks[slots.From]
	}
	return t, found
}

func (c *Checkpoint) set(slots shardmap.Arc, t tally) {
	if c.covers(slots) {
		c.mu.Lock()
		defer c.mu.Unlock()
		c.state.Blocks[slots.From] = t
	}
}
