package resp

import (
	"cmp"
	"context"
	"iter"
	"strings"

	kvv1 "github.com/ringfort/ringfort/api/kv/v1"
	"github.com/ringfort/ringfort/client"
	"github.com/ringfort/ringfort/internal/clienthooks"
	"github.com/ringfort/ringfort/internal/database"
	"github.com/ringfort/ringfort/internal/keyrange"
	"github.com/ringfort/ringfort/internal/kverr"
	"github.com/ringfort/ringfort/node/ports/resp/command"
	"github.com/ringfort/ringfort/node/ports/resp/glob"
	"github.com/ringfort/ringfort/node/ports/resp/protocol"
	"github.com/ringfort/ringfort/raftstore/state/kvop"
	"github.com/ringfort/ringfort/shardmap"
)

// This file lets transactions and scripts survey the keyspace, that is, read it without naming keys. A survey
// shows the changes of its view, and its replies stand only if the ranges that it has read are unchanged (RP8).

// rangeLog has the ranges that one survey has read. A nil one ignores them.
type rangeLog struct {
	database database.Number
	ranges   []*kvv1.KeyRange
	// expirations has the first one in each slot, because a piecewise scan does not report them (EV1).
	expirations map[shardmap.Slot]uint64
}

// keysOf returns the keys of a piecewise scan, and notes when they expire.
func (l *rangeLog) keysOf(items iter.Seq2[client.Item, error]) iter.Seq2[string, error] {
	return func(yield func(string, error) bool) {
		for item, err := range items {
			if l != nil && !item.Expires.IsZero() {
				slot, time := shardmap.SlotOf([]byte(item.Key)), uint64(item.Expires.UnixMicro())
				l.expirations[slot] = min(cmp.Or(l.expirations[slot], time), time)
			}
			if !yield(item.Key, err) {
				return
			}
		}
	}
}

// firstExpirations returns the earliest noted time for each part of a position, within some slots.
func (l *rangeLog) firstExpirations(slots shardmap.Arc, position client.Token) (all []*kvv1.ArcVersion) {
	for arc := range position.Versions() {
		var first uint64
		for slot, time := range l.expirations {
			if arc.Contains(slot) && slots.Contains(slot) {
				first = min(cmp.Or(first, time), time)
			}
		}
		if first != 0 {
			all = append(all, &kvv1.ArcVersion{Arc: &kvv1.Arc{From: uint32(arc.From), To: uint32(arc.To)}, Version: first})
		}
	}
	return all
}

// add takes the keys in some slots, which may be none, and the position of the scan that has read them.
func (l *rangeLog) add(keys client.Keys, slots shardmap.Arc, position client.Token) {
	if l == nil || !slots.Valid() {
		return
	}
	from, to := keys.Bounds()
	for _, slots := range slotsOf(keys, []shardmap.Arc{slots}) {
		r := kvop.RangeToProto(keyrange.Range{Database: l.database, From: from, To: to, Slots: slots})
		for arc, version := range position.Versions() {
			if arc.Overlaps(slots) {
				r.Versions = append(r.Versions, &kvv1.ArcVersion{Arc: &kvv1.Arc{From: uint32(arc.From), To: uint32(arc.To)}, Version: version})
			}
		}
		reported := clienthooks.FirstExpirations(position).([]*kvv1.ArcVersion)
		r.FirstExpirations = append(reported, l.firstExpirations(slots, position)...)
		l.ranges = append(l.ranges, r)
	}
}

// surveyHandler serves a command on a view. ctx has the time limit of the transaction or script.
type surveyHandler = func(c *conn, ctx context.Context, v *command.View, args [][]byte) protocol.Value

func (e *entry) surveying(survey surveyHandler) *entry { e.survey = survey; return e }

// surveyCommand returns a survey in the form in which MULTI queues it.
func (c *conn) surveyCommand(e *entry) *command.Command {
	return &command.Command{Signature: e.Signature, Compile: func(_ *command.Env, args [][]byte) command.Plan {
		return command.Plan{Apply: func(v *command.View) protocol.Value { return e.survey(c, v.Context(c.life), v, args) }}
	}}
}

// surveyForScript is command.Env.Survey.
func (c *conn) surveyForScript(ctx context.Context, v *command.View, args [][]byte) protocol.Value {
	return c.resolve(args).survey(c, ctx, v, args)
}

// readStored runs a read with the client's credentials, which the context with the time limit lacks.
func (c *conn) readStored(limit context.Context, name []byte, read func(context.Context, *rangeLog) error) func() ([]*kvv1.KeyRange, error) {
	return func() ([]*kvv1.KeyRange, error) {
		ctx, cancel := context.WithCancel(c.inDatabase())
		defer cancel()
		defer context.AfterFunc(limit, cancel)()
		log := &rangeLog{database: c.env.Database, expirations: make(map[shardmap.Slot]uint64)}
		err := read(ctx, log)
		if limit.Err() != nil {
			err = kverr.New(kverr.Invalid, "script exceeded its time limit in %s; nothing was written. Use SCAN outside the script", strings.ToUpper(string(name)))
		}
		return log.ranges, err
	}
}

func (c *conn) surveyKeys(ctx context.Context, v *command.View, args [][]byte) protocol.Value {
	match, problem := glob.Parse(args[1])
	if problem.IsError() {
		return problem
	}
	var found []protocol.Value
	read := c.readStored(ctx, args[0], func(ctx context.Context, log *rangeLog) (err error) {
		found, err = c.matchingKeys(ctx, match, log)
		return err
	})
	if !v.Survey(command.OneMoment, read) {
		return v.Aborted()
	}
	return protocol.Array(v.Amend(found, match, nil, shardmap.Arc{To: shardmap.Slots})...)
}

// surveyScan has the cursors of SCAN, so an iteration can continue in another script. Its pages are as large as
// possible by default, because a loop over small ones would use up the time limit.
func (c *conn) surveyScan(ctx context.Context, v *command.View, args [][]byte) protocol.Value {
	at, o, problem := parseScan(args, maxScanPage)
	if problem.IsError() {
		return problem
	}
	var found []protocol.Value
	var next cursor
	read := c.readStored(ctx, args[0], func(ctx context.Context, log *rangeLog) (err error) {
		o.log = log
		found, next, err = c.matchingPage(ctx, at, o)
		return err
	})
	if !v.Survey(command.Piecewise, read) || !v.Reserve(protocol.Array(found...).Size()) {
		return v.Aborted()
	}
	completed := shardmap.Arc{From: at.slot, To: next.slot}
	if next == (cursor{}) {
		completed.To = shardmap.Slots
	}
	return scanReply(next, v.Amend(found, o.match, o.only, completed))
}

func (c *conn) surveySize(ctx context.Context, v *command.View, args [][]byte) protocol.Value {
	var stored uint64
	read := c.readStored(ctx, args[0], func(ctx context.Context, log *rangeLog) (err error) {
		stored, err = c.count(ctx, c.served(), log)
		return err
	})
	if !v.Survey(command.OneMoment, read) {
		return v.Aborted()
	}
	return protocol.Int(max(int64(stored)+int64(v.Growth()), 0))
}

// surveyInfo logs no range, because the key counts of INFO are estimates.
func (c *conn) surveyInfo(ctx context.Context, v *command.View, args [][]byte) (reply protocol.Value) {
	read := c.readStored(ctx, args[0], func(context.Context, *rangeLog) error {
		reply = c.info(args)
		return nil
	})
	if !v.Survey(command.Piecewise, read) || !v.Reserve(reply.Size()) {
		return v.Aborted()
	}
	return reply
}
