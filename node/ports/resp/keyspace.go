package resp

import (
	"context"
	"fmt"
	"iter"
	"math"
	"slices"
	"time"

	"github.com/ringfort/ringfort/client"
	"github.com/ringfort/ringfort/internal/clienthooks"
	"github.com/ringfort/ringfort/internal/keyrange"
	"github.com/ringfort/ringfort/node/ports/resp/command"
	"github.com/ringfort/ringfort/node/ports/resp/glob"
	"github.com/ringfort/ringfort/node/ports/resp/keycount"
	"github.com/ringfort/ringfort/node/ports/resp/protocol"
	"github.com/ringfort/ringfort/shardmap"
)

// This file has the commands about all keys.

// keyOverhead is what a key costs in a reply beside its bytes.
const keyOverhead = 80

// served returns the slots that the reading commands cover. A node that is listed as a replica answers
// for its primary.
func (c *conn) served() []shardmap.Arc {
	if c.cluster && c.readOnly.Load() && c.topology().HasOneOwner() {
		return []shardmap.Arc{{To: shardmap.Slots}}
	}
	return c.owned()
}

// owned returns the slots that the node answers for as a primary. Cluster clients send these commands to
// every primary and combine the results, so on their port each node covers only its own slots.
func (c *conn) owned() []shardmap.Arc {
	if !c.cluster {
		return []shardmap.Arc{{To: shardmap.Slots}}
	}
	if self := c.topology().Primary(c.opts.Self); self != nil {
		return self.Slots
	}
	return nil
}

// rangeReader is the executor, or one of its snapshots.
type rangeReader interface {
	Scan(context.Context, client.Keys, ...client.ScanOption) iter.Seq2[client.Item, error]
	Count(context.Context, client.Keys, ...client.ScanOption) (uint64, error)
}

// atOneMoment calls read for the keys in each arc, with a reader and an option that show them all at one moment.
func (c *conn) atOneMoment(ctx context.Context, keys client.Keys, arcs []shardmap.Arc, log *rangeLog,
	read func(rangeReader, client.Keys, client.ScanOption) error,
) error {
	var reader rangeReader = c.opts.Executor
	if arcs = slotsOf(keys, arcs); len(arcs) > 1 {
		var selections []client.Keys
		for _, arc := range arcs {
			selections = append(selections, keys.InSlots(arc))
		}
		token, err := c.opts.Executor.OpenSnapshot(clienthooks.EvenIfUnkept(ctx), selections)
		if err != nil {
			return err
		}
		defer func() { _, _ = c.opts.Executor.CloseSnapshot(ctx, token) }() // otherwise it expires
		reader = c.opts.Executor.Snapshot(token)
	}
	for _, arc := range arcs {
		var report client.ScanReport
		if err := read(reader, keys.InSlots(arc), client.WithReport(&report)); err != nil {
			return err
		}
		log.add(keys, arc, report.Token())
	}
	return nil
}

// slotsOf returns the parts of some arcs in which there can be keys of a selection.
func slotsOf(keys client.Keys, arcs []shardmap.Arc) []shardmap.Arc {
	from, to := keys.Bounds()
	slot, tagged := keyrange.Range{From: from, To: to}.TagSlot()
	if tagged && slices.ContainsFunc(arcs, func(arc shardmap.Arc) bool { return arc.Contains(slot) }) {
		return []shardmap.Arc{{From: slot, To: slot + 1}}
	}
	if tagged {
		return nil
	}
	return arcs
}

func (c *conn) matchingKeys(ctx context.Context, match glob.Pattern, log *rangeLog) (found []protocol.Value, _ error) {
	keys := client.Prefix(match.Prefix())
	if err := c.opts.Executor.AuthorizeScan(ctx, keys); err != nil { // also if the port has none of their slots
		return nil, err
	}
	err := c.atOneMoment(ctx, keys, c.served(), log, func(r rangeReader, keys client.Keys, report client.ScanOption) error {
		for item, err := range r.Scan(ctx, keys, client.KeysOnly(), report) {
			if err == nil && match.Matches(item.Key) {
				found, err = c.appendKey(found, item.Key)
			}
			if err != nil {
				return err
			}
		}
		return nil
	})
	return found, err
}

func (c *conn) appendKey(found []protocol.Value, key string) ([]protocol.Value, error) {
	return append(found, protocol.Bulk(key)), c.replyMemory.Reserve(keyOverhead + len(key))
}

// firstKeys returns up to limit keys from the start of some slots.
func (c *conn) firstKeys(slots shardmap.Arc, limit int) (found []protocol.Value, _ error) {
	for item, err := range c.scanPiecewise(c.inDatabase(), client.All().InSlots(slots), client.Limit(limit)) {
		if err == nil {
			found, err = c.appendKey(found, item.Key)
		}
		if err != nil {
			return nil, err
		}
	}
	return found, nil
}

func (c *conn) keys(args [][]byte) protocol.Value {
	match, problem := glob.Parse(args[1])
	if problem.IsError() {
		return problem
	}
	found, err := c.matchingKeys(c.inDatabase(), match, nil)
	if err != nil {
		return command.Failure(err)
	}
	return protocol.Array(found...)
}

func (c *conn) count(ctx context.Context, arcs []shardmap.Arc, log *rangeLog) (total uint64, _ error) {
	err := c.atOneMoment(ctx, client.All(), arcs, log, func(r rangeReader, keys client.Keys, report client.ScanOption) error {
		n, err := r.Count(ctx, keys, report)
		total += n
		return err
	})
	return total, err
}

func (c *conn) countKeys(arcs []shardmap.Arc) protocol.Value {
	total, err := c.count(c.inDatabase(), arcs, nil)
	if err != nil {
		return command.Failure(err)
	}
	return protocol.Int(int64(total))
}

func (c *conn) dbSize([][]byte) protocol.Value { return c.countKeys(c.served()) }

// estimateKeys returns the section Keyspace of INFO, with the databases whose keys the caller may all read.
// That must include the current one.
func (c *conn) estimateKeys() (text string) {
	if c.opts.Executor.Map() == nil {
		return ""
	}
	estimator := &c.plainKeys
	if c.cluster {
		estimator = &c.clusterKeys
	}
	all, known := estimator.Estimate(c.ctx, c.served(), c.Server.scanToCount)
	if !known {
		return ""
	}
	for db := range c.databases() {
		if e := all[db]; (db == 0 || e.Keys > 0) && (db == c.env.Database || c.opts.Executor.ReadsAll(c.ctx, db)) {
			text += lines("db"+db.String(), fmt.Sprintf("keys=%d,expires=%d,avg_ttl=%d", e.Keys, e.Expiring, e.MeanTTL.Milliseconds()))
		}
	}
	return text
}

// scanToCount is a keycount.Scan. It needs no quorum and no hold, so it waits for no leader and delays no writer.
func (s *Server) scanToCount(ctx context.Context, slots shardmap.Arc, after string, limit int) iter.Seq2[keycount.Key, error] {
	return func(yield func(keycount.Key, error) bool) {
		keys, now := client.All().InSlots(slots).After(after), s.opts.ShardTime()
		for item, err := range s.opts.Executor.ScanStored(ctx, keys, client.BySlot(), client.KeysOnly(), client.Limit(limit), client.Any()) {
			key := keycount.Key{Name: item.Key}
			if !item.Expires.IsZero() {
				key.TTL = max(item.Expires.Sub(now), time.Millisecond)
			}
			if !yield(key, err) {
				return
			}
		}
	}
}

// randomKey returns the first key from a random slot on.
func (c *conn) randomKey([][]byte) protocol.Value {
	arcs := c.served()
	for _, arc := range append(from(arcs, shardmap.Slot(c.random.IntN(shardmap.Slots))), arcs...) {
		found, err := c.firstKeys(arc, 1)
		if err != nil {
			return command.Failure(err)
		}
		if len(found) > 0 {
			return found[0]
		}
	}
	return protocol.Null
}

// from returns a copy of arcs without the slots below first.
func from(arcs []shardmap.Arc, first shardmap.Slot) (rest []shardmap.Arc) {
	for _, arc := range arcs {
		if arc.To > first {
			rest = append(rest, shardmap.Arc{From: max(arc.From, first), To: arc.To})
		}
	}
	return rest
}

func syncOrAsync(options [][]byte) bool {
	return len(options) == 0 || len(options) == 1 && (command.Is(options[0], "sync") || command.Is(options[0], "async"))
}

func (c *conn) flush(args [][]byte) protocol.Value {
	if !syncOrAsync(args[1:]) {
		return command.ErrSyntax
	}
	if err := c.opts.Executor.Flush(c.inDatabase(), c.owned()); err != nil {
		return command.Failure(err)
	}
	return protocol.OK
}

// flushAll deletes the keys of all databases that the port has.
func (c *conn) flushAll(args [][]byte) protocol.Value {
	if c.databases() == 1 || !syncOrAsync(args[1:]) {
		return c.flush(args)
	}
	if err := c.opts.Executor.FlushAll(c.ctx); err != nil {
		return command.Failure(err)
	}
	return protocol.OK
}

func parseSlot(arg []byte) (shardmap.Arc, bool) {
	slot, valid := protocol.ParseInt(arg)
	return shardmap.Arc{From: shardmap.Slot(slot), To: shardmap.Slot(slot + 1)}, valid && slot >= 0 && slot < shardmap.Slots
}

func (c *conn) countKeysInSlot(args [][]byte) protocol.Value {
	slot, valid := parseSlot(args[2])
	if !valid {
		return protocol.Errorf("ERR Invalid slot")
	}
	return c.countKeys([]shardmap.Arc{slot})
}

func (c *conn) getKeysInSlot(args [][]byte) protocol.Value {
	slot, validSlot := parseSlot(args[2])
	limit, validLimit := protocol.ParseInt(args[3])
	switch {
	case !validSlot || !validLimit || limit < 0:
		return protocol.Errorf("ERR Invalid slot or number of keys")
	case limit == 0:
		return protocol.Array()
	}
	found, err := c.firstKeys(slot, int(min(limit, math.MaxInt32)))
	if err != nil {
		return command.Failure(err)
	}
	return protocol.Array(found...)
}
