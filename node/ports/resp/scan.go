package resp

import (
	"context"
	"iter"
	"slices"
	"strconv"
	"time"

	kvv1 "github.com/ringfort/ringfort/api/kv/v1"
	"github.com/ringfort/ringfort/api/wire"
	"github.com/ringfort/ringfort/client"
	"github.com/ringfort/ringfort/internal/txnsize"
	"github.com/ringfort/ringfort/node/data/executor"
	"github.com/ringfort/ringfort/node/ports/resp/command"
	"github.com/ringfort/ringfort/node/ports/resp/glob"
	"github.com/ringfort/ringfort/node/ports/resp/protocol"
	"github.com/ringfort/ringfort/node/ports/resp/slotorder"
	"github.com/ringfort/ringfort/shardmap"
)

const (
	defaultScanCount = 10
	// maxScanPage bounds the keys of one reply, so that one DEL can take them all.
	maxScanPage = txnsize.SmallParts
	// A cursor has 53 bits, so that JavaScript can hold it in a number.
	slotBits = 53 - slotorder.RankBits
)

// cursor is a position in the order of slots. It needs no shard and no state on a node, so it
// survives splits, failovers and a change of node. A page usually ends between two slots. Within a slot
// that is too large for one page, keys are ordered by a hash, their rank.
type cursor struct {
	slot shardmap.Slot
	rank uint64 // the lowest that has not been returned
}

func parseCursor(text []byte) (cursor, bool) {
	n, err := strconv.ParseUint(string(text), 10, 64)
	return cursor{shardmap.Slot(n % shardmap.Slots), n >> slotBits}, err == nil
}

// String returns "0" for the position after the last slot.
func (at cursor) String() string {
	return strconv.FormatUint(at.rank<<slotBits|uint64(at.slot%shardmap.Slots), 10)
}

type scanOptions struct {
	match glob.Pattern
	count int
	only  typeFilter
	log   *rangeLog // nil outside transactions and scripts
}

// typeFilter selects keys by the name of their type. If it is nil, all are selected.
type typeFilter func(name string) bool

func parseScanOptions(args [][]byte, defaultCount int) (o scanOptions, problem protocol.Value) {
	o = scanOptions{match: glob.All, count: defaultCount}
	for option := range slices.Chunk(args, 2) {
		switch {
		case len(option) < 2:
			return o, command.ErrSyntax
		case command.Is(option[0], "match"):
			if o.match, problem = glob.Parse(option[1]); problem.IsError() {
				return o, problem
			}
		case command.Is(option[0], "type"):
			o.only = func(name string) bool { return command.Is(option[1], name) }
		case command.Is(option[0], "count"):
			count, valid := protocol.ParseInt(option[1])
			if !valid {
				return o, command.ErrNotInteger
			}
			if count < 1 {
				return o, command.ErrSyntax
			}
			o.count = int(min(count, maxScanPage))
		default:
			return o, command.ErrSyntax
		}
	}
	return o, protocol.Null
}

func parseScan(args [][]byte, defaultCount int) (at cursor, o scanOptions, problem protocol.Value) {
	at, valid := parseCursor(args[1])
	if !valid {
		return at, o, protocol.Errorf("ERR invalid cursor")
	}
	o, problem = parseScanOptions(args[2:], defaultCount)
	return at, o, problem
}

func scanReply(next cursor, keys []protocol.Value) protocol.Value {
	return protocol.Array(protocol.Bulk(next.String()), protocol.Array(keys...))
}

func (c *conn) scan(args [][]byte) protocol.Value {
	at, o, problem := parseScan(args, defaultScanCount)
	if problem.IsError() {
		return problem
	}
	found, next, err := c.matchingPage(c.inDatabase(), at, o)
	if err != nil {
		return command.Failure(err)
	}
	return scanReply(next, found)
}

// matchingPage returns those keys of a page that the options select.
func (c *conn) matchingPage(ctx context.Context, at cursor, o scanOptions) (found []protocol.Value, next cursor, _ error) {
	page, next, err := c.scanPage(ctx, client.Prefix(o.match.Prefix()), at, o)
	if err != nil {
		return nil, next, err
	}
	page = slices.DeleteFunc(slices.Clone(page), func(key string) bool { return !o.match.Matches(key) })
	page, err = c.keysOfType(ctx, page, o.only)
	for _, key := range page {
		found = append(found, protocol.Bulk(key))
	}
	return found, next, err
}

// keysOfType reads the types afresh, because the keys of a page may be left from an earlier one.
func (c *conn) keysOfType(ctx context.Context, keys []string, wanted typeFilter) (found []string, _ error) {
	if wanted == nil || len(keys) == 0 {
		return keys, nil
	}
	ops := make([]*kvv1.Operation, len(keys))
	for i, key := range keys {
		ops[i] = &kvv1.Operation{Kind: kvv1.OperationKind_OPERATION_KIND_GET, Key: c.env.Database.Store([]byte(key)), KeysOnly: true}
	}
	for i, a := range c.opts.Executor.Do(ctx, ops, executor.Mode{}) {
		if a.Error != nil {
			return nil, wire.ErrorFromProto(a.Error)
		}
		name := "string"
		if a.Collection != nil {
			name = wire.CollectionName(a.Collection.Type)
		}
		if a.Found && wanted(name) {
			found = append(found, keys[i])
		}
	}
	return found, nil
}

// scanPiecewise returns keys without their values, in the order of slots.
func (c *conn) scanPiecewise(ctx context.Context, keys client.Keys, opts ...client.ScanOption) iter.Seq2[client.Item, error] {
	return c.opts.Executor.Scan(ctx, keys, append(opts, client.BySlot(), client.KeysOnly(), client.Piecewise())...)
}

// scanPage returns about o.count keys from a position on, and the position after them.
func (c *conn) scanPage(ctx context.Context, keys client.Keys, at cursor, o scanOptions) (page []string, next cursor, err error) {
	arcs := from(c.served(), at.slot)
	if at.rank > 0 && len(arcs) > 0 && arcs[0].From == at.slot {
		return c.scanSlot(ctx, keys, at, o.log)
	}
	for _, arc := range arcs {
		var report client.ScanReport
		limit := client.Limit(o.count + 1 - len(page)) // one key more than is wanted shows whether the last slot is complete
		for key, err := range o.log.keysOf(c.scanPiecewise(ctx, keys.InSlots(arc), limit, client.WithReport(&report))) {
			if err != nil {
				return nil, next, err
			}
			page = append(page, key)
		}
		if len(page) <= o.count {
			o.log.add(keys, arc, report.Token())
			continue
		}
		next.slot = shardmap.SlotOf([]byte(page[o.count]))
		o.log.add(keys, shardmap.Arc{From: arc.From, To: next.slot}, report.Token())
		if page = slices.DeleteFunc(page, func(key string) bool { return shardmap.SlotOf([]byte(key)) == next.slot }); len(page) == 0 {
			return c.scanSlot(ctx, keys, next, o.log)
		}
		break
	}
	return page, next, nil
}

// scanSlot returns the rest of one slot, or as much of it as fits a page.
func (c *conn) scanSlot(ctx context.Context, keys client.Keys, at cursor, log *rangeLog) ([]string, cursor, error) {
	position := slotorder.Position{Database: c.env.Database, Slot: at.slot, Rank: at.rank}
	position.From, position.To = keys.Bounds()
	window, err := c.slotWindow(ctx, keys, position, log)
	if err != nil {
		return nil, cursor{}, err
	}
	page := window.NextPage(c.random)
	if page.Next == slotorder.End {
		return page.Keys, cursor{slot: at.slot + 1}, nil
	}
	if position.Rank = page.Next; page.Continues && log == nil {
		c.slotWindows.Put(position, window, time.Now())
	}
	return page.Keys, cursor{at.slot, page.Next}, nil
}

// slotWindow returns the keys that the previous page has left, or else reads the whole slot. A transaction or
// script always reads it, since the keys of an earlier page may have changed.
func (c *conn) slotWindow(ctx context.Context, keys client.Keys, at slotorder.Position, log *rangeLog) (slotorder.Window, error) {
	if log == nil {
		if window, cached := c.slotWindows.Take(at, time.Now()); cached {
			return window, c.opts.Executor.AuthorizeScan(ctx, keys)
		}
	}
	var report client.ScanReport
	slot := shardmap.Arc{From: at.Slot, To: at.Slot + 1}
	all := log.keysOf(c.scanPiecewise(ctx, keys.InSlots(slot), client.WithReport(&report)))
	window, err := slotorder.Read(all, at.Rank, maxScanPage)
	log.add(keys, slot, report.Token())
	return window, err
}
