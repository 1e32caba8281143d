package resp

import (
	"context"
	"strings"

	"github.com/ringfort/ringfort/internal/kverr"
	"github.com/ringfort/ringfort/node/ports/resp/command"
	"github.com/ringfort/ringfort/node/ports/resp/glob"
	"github.com/ringfort/ringfort/node/ports/resp/protocol"
	"github.com/ringfort/ringfort/shardmap"
)

// This file lets transactions and scripts survey the keyspace, that is, read it without naming keys. A survey
// shows the changes of its view, but is not isolated, because transactions cannot lock a range (ADR 0115).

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

// readStored runs a read with the client's credentials, which the context with the time limit lacks. It
// returns false if it has aborted the view.
func (c *conn) readStored(limit context.Context, v *command.View, name []byte, read func(context.Context) error) bool {
	return v.ReadUnisolated(func() error {
		ctx, cancel := context.WithCancel(c.inDatabase())
		defer cancel()
		defer context.AfterFunc(limit, cancel)()
		err := read(ctx)
		if limit.Err() != nil {
			return kverr.New(kverr.Invalid, "script exceeded its time limit in %s; nothing was written. Use SCAN outside the script", strings.ToUpper(string(name)))
		}
		return err
	})
}

func (c *conn) surveyKeys(ctx context.Context, v *command.View, args [][]byte) protocol.Value {
	match, problem := glob.Parse(args[1])
	if problem.IsError() {
		return problem
	}
	var found []protocol.Value
	if !c.readStored(ctx, v, args[0], func(ctx context.Context) (err error) {
		found, err = c.collect(ctx, match, c.served())
		return err
	}) {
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
	if !c.readStored(ctx, v, args[0], func(ctx context.Context) (err error) {
		found, next, err = c.matchingPage(ctx, at, o)
		return err
	}) || !v.Reserve(protocol.Array(found...).Size()) {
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
	if !c.readStored(ctx, v, args[0], func(ctx context.Context) (err error) {
		stored, err = c.count(ctx, c.served())
		return err
	}) {
		return v.Aborted()
	}
	return protocol.Int(max(int64(stored)+int64(v.Growth()), 0))
}

func (c *conn) surveyInfo(ctx context.Context, v *command.View, args [][]byte) (reply protocol.Value) {
	if !c.readStored(ctx, v, args[0], func(context.Context) error {
		reply = c.info(args)
		return nil
	}) || !v.Reserve(reply.Size()) {
		return v.Aborted()
	}
	return reply
}
