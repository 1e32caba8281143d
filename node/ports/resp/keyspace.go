package resp

import (
	"context"
	"fmt"
	"iter"
	"math"
	"time"

	"github.com/ringfort/ringfort/client"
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

// collect returns the keys in some slots that match a pattern.
func (c *conn) collect(ctx context.Context, match glob.Pattern, slots []shardmap.Arc, opts ...client.ScanOption) (found []protocol.Value, _ error) {
	for key, err := range c.opts.Executor.ScanKeys(ctx, client.Prefix(match.Prefix()), slots, opts...) {
		if err == nil && match.Matches(key) {
			found, err = append(found, protocol.Bulk(key)), c.replyMemory.Reserve(keyOverhead+len(key))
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
	found, err := c.collect(c.inDatabase(), match, c.served())
	if err != nil {
		return command.Failure(err)
	}
	return protocol.Array(found...)
}

func (c *conn) count(ctx context.Context, arcs []shardmap.Arc) (total uint64, _ error) {
	for _, arc := range arcs {
		n, err := c.opts.Executor.Count(ctx, client.All().InSlots(arc))
		if err != nil {
			return 0, err
		}
		total += n
	}
	return total, nil
}

func (c *conn) countKeys(arcs []shardmap.Arc) protocol.Value {
	total, err := c.count(c.inDatabase(), arcs)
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

// scanToCount is a keycount.Scan. It needs no quorum, so one shard without a leader does not hold it up.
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
		found, err := c.collect(c.inDatabase(), glob.All, []shardmap.Arc{arc}, client.Limit(1))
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
	found, err := c.collect(c.inDatabase(), glob.All, []shardmap.Arc{slot}, client.Limit(int(min(limit, math.MaxInt32))))
	if err != nil {
		return command.Failure(err)
	}
	return protocol.Array(found...)
}
