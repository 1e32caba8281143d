package watchhub

import (
	"context"
	"errors"

	"github.com/ringfort/ringfort/internal/kverr"
	"github.com/ringfort/ringfort/raftstore/state"
	"github.com/ringfort/ringfort/shardmap"
)

// History is the history files of the node. Only Read may block.
type History interface {
	// Recording reports whether the node keeps files at all.
	Recording() bool
	// Floor returns the lowest version from which the files have all changes of the slots up to upTo.
	Floor(slots shardmap.Arc, upTo uint64) uint64
	// Expects reports whether the missing changes after a version may still arrive from another replica.
	Expects(shard shardmap.ShardID, slots shardmap.Arc, after uint64) bool
	// Read returns the first page of a query, which may be empty but always advances. The error is
	// Compacted at a gap.
	Read(context.Context, Query) (Page, error)
	// Purged returns the highest purged version of the slots.
	Purged(slots shardmap.Arc) uint64
	// Expired returns the highest version that is too old for a watch from a token or from a time. It may
	// be too low unless known is true.
	Expired(shard shardmap.ShardID, fromTime bool) (version uint64, known bool)
}

// Query selects the changes of some slots in the versions (After, UpTo]. No ranges means all keys.
type Query struct {
	Slots       shardmap.Arc
	After, UpTo uint64
	Ranges      []Range
	// Around contains Slots, or is empty. A page also covers as much of it as needs no further read.
	Around shardmap.Arc
}

// Page has the changes that a query selects in Slots up to version UpTo, in the order of their versions.
type Page struct {
	Changes []state.Change
	Slots   shardmap.Arc
	UpTo    uint64
	// Held is the memory that Changes refers to, and Read is how many bytes were read for the page.
	Held, Read int
}

// filesMayHave reports whether the error of a change buffer is a reason to look in the files.
func (h *Hub) filesMayHave(err error) bool {
	return err != nil && kverr.KindOf(err) == kverr.Compacted && h.opts.History != nil && h.opts.History.Recording()
}

// checkFloor refuses a new cursor unless the files lead from its position to its feed's. A position
// before a gap may be from a discarded history (HF1).
func (h *Hub) checkFloor(c *cursor, upTo uint64, ofBuffer error) error {
	floor := h.opts.History.Floor(c.slots, upTo)
	if c.version >= floor {
		return nil
	}
	if e, ok := errors.AsType[*kverr.Error](ofBuffer); ok { // the buffer reaches further back than new files
		floor = min(floor, e.Floor)
	}
	return h.explainGap(c, kverr.CompactedBefore(c.version, floor))
}

// explainGap makes a gap retryable while it may still be filled, because a client does not ask a
// replica again once it has answered Compacted.
func (h *Hub) explainGap(c *cursor, compacted error) error {
	if !h.opts.History.Expects(c.shard, c.slots, c.version) {
		return compacted
	}
	return kverr.New(kverr.Unavailable, "this replica of shard %d is fetching the changes after version %d; retry or watch another replica",
		c.shard, c.version)
}
