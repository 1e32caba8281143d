package resp

import (
	"crypto/sha1"
	"errors"
	"slices"
	"strings"

	"github.com/ringfort/ringfort/node/ports/resp/command"
	"github.com/ringfort/ringfort/node/ports/resp/engine"
	"github.com/ringfort/ringfort/node/ports/resp/protocol"
	"github.com/ringfort/ringfort/node/ports/resp/script"
	"github.com/ringfort/ringfort/node/ports/resp/timelimit"
	"github.com/ringfort/ringfort/shardmap"
)

var errNoScript = protocol.Errorf("NOSCRIPT No matching script. Please use EVAL.")

// scriptCommands returns EVAL and its variants, which are data commands like any other.
func (s *Server) scriptCommands() []*command.Command {
	variant := func(name string, flags command.Flags, find func([]byte) (*script.Script, protocol.Value)) *command.Command {
		signature := command.Signature{Name: name, Arity: -3, Flags: flags | command.Counted | command.DeclaresKeys}
		return &command.Command{Signature: signature, Compile: func(env *command.Env, args [][]byte) command.Plan {
			if strings.HasPrefix(name, "evalsha") && len(args[1]) != 2*sha1.Size { // Redis checks this first
				return command.Plan{Result: errNoScript}
			}
			return s.planScript(*env, args, find, flags == command.Reads)
		}}
	}
	return []*command.Command{
		variant("eval", command.Writes, s.loadScript), variant("evalsha", command.Writes, s.findScript),
		variant("eval_ro", command.Reads, s.loadScript), variant("evalsha_ro", command.Reads, s.findScript),
	}
}

func (s *Server) loadScript(source []byte) (*script.Script, protocol.Value) {
	loaded, err := s.scripts.Load(source)
	if err != nil {
		return nil, protocol.Errorf("%v", err)
	}
	return loaded, protocol.Null
}

func (s *Server) findScript(sha []byte) (*script.Script, protocol.Value) {
	if found, cached := s.scripts.Lookup(string(sha)); cached {
		return found, protocol.Null
	}
	return nil, errNoScript
}

func (s *Server) planScript(env command.Env, args [][]byte, find func([]byte) (*script.Script, protocol.Value), readOnly bool) command.Plan {
	count, valid := protocol.ParseInt(args[2])
	switch {
	case !valid:
		return command.Plan{Result: command.ErrNotInteger}
	case count < 0:
		return command.Plan{Result: protocol.Errorf("ERR Number of keys can't be negative")}
	case count > int64(len(args)-3):
		return command.Plan{Result: protocol.Errorf("ERR Number of keys can't be greater than number of args")}
	}
	found, problem := find(args[1])
	if problem.IsError() {
		return command.Plan{Result: problem}
	}
	seed := env.Random() // the same for every attempt, so that a retry reads the same keys
	return command.Plan{Apply: func(v *command.View) protocol.Value {
		run := &scriptRun{Server: s, env: &env, view: v, readOnly: readOnly || found.ReadOnly()}
		if count > 0 {
			run.firstKey = args[3]
		}
		v.WaitWith(run.wait)
		defer v.WaitWith(nil)
		reply, err := s.scripts.Run(v.Context(s.life), found, script.Call{
			Keys: loadKeys(args[3 : 3+count]), Args: args[3+count:], Command: run.call, Handle: &run.handle, Share: env.UserMemory,
			Seed: seed,
		})
		env.Usage.ChargeScript(min(run.handle.Ran, timelimit.Running)) // any more is a pause of the node
		if err != nil {
			v.Abort(stoppedReply(err))
		}
		v.Reserve(reply.Size()) // the limits of scripts no longer cover it
		return reply
	}}
}

func stoppedReply(err error) protocol.Value {
	if stopped, is := errors.AsType[*script.StoppedError](err); is && stopped.Reason == script.NoMemory {
		return command.Failure(stopped.Cause)
	}
	return protocol.Errorf("%v", err)
}

// scriptRun is one run of a script on a view.
type scriptRun struct {
	*Server
	env      *command.Env
	view     *command.View
	handle   script.Handle
	readOnly bool
	firstKey []byte // that it has declared or used
}

func (s *scriptRun) wait(keys [][]byte, read func()) bool {
	return s.handle.Wait(engine.ShardsOf(s.opts.Executor.Map(), keys).Key(), read)
}

// inSlot reports whether keys are in the slot of the script's first key.
func (s *scriptRun) inSlot(keys [][]byte) bool {
	if s.firstKey == nil && len(keys) > 0 {
		s.firstKey = keys[0]
	}
	return !slices.ContainsFunc(keys, func(key []byte) bool { return shardmap.SlotOf(key) != shardmap.SlotOf(s.firstKey) })
}

// call is redis.call.
func (s *scriptRun) call(args [][]byte) protocol.Value {
	env, v := s.env, s.view
	e := s.resolve(args)
	switch {
	case e == nil && unsupportedFeature(args[0]) != "":
		return s.refuseUnsupported(args[0])
	case e == nil:
		return protocol.Errorf("ERR Unknown Redis command called from script")
	case e.leavesDatabase(env.Database, args): // the script could catch an ordinary error and continue (RP6)
		v.Abort(errScriptDatabase)
		return errScriptDatabase
	case !e.Accepts(len(args)):
		return protocol.Errorf("ERR Wrong number of args calling Redis command from script")
	case e.survey != nil:
		return env.Survey(s.handle.Context(), v, args)
	case e.data == nil && e.Flags&(command.Reads|command.Writes) != 0:
		return protocol.Errorf("UNSUPPORTED %s is not allowed from script, because it does not name its keys", strings.ToUpper(e.Name))
	case e.data == nil || strings.HasPrefix(e.Name, "eval"):
		return protocol.Errorf("ERR This Redis command is not allowed from script")
	case s.readOnly && (e.Flags&command.Writes != 0 || e.publishes()):
		return protocol.Errorf("ERR Write commands are not allowed from read-only scripts.")
	}
	e.StoreKeys(env.Database, args)
	plan := e.data.Plan(env, args)
	keys := plan.Keys(e.Keys(args))
	if env.OneSlot && !s.inSlot(keys) {
		return protocol.Errorf("CROSSSLOT Script attempted to access keys that do not hash to the same slot")
	}
	if plan.Ops != nil || plan.Apply != nil {
		v.Use(keys)
	}
	if plan.OnCollection() && s.handle.Discards() {
		return v.RunUnchecked(&plan)
	}
	return v.Run(&plan)
}

func (c *conn) scriptLoad(args [][]byte) protocol.Value {
	loaded, problem := c.loadScript(args[2])
	if problem.IsError() {
		return problem
	}
	return protocol.Bulk(loaded.SHA())
}

func (c *conn) scriptExists(args [][]byte) protocol.Value {
	var exists []protocol.Value
	for _, sha := range args[2:] {
		_, cached := c.scripts.Lookup(string(sha))
		exists = append(exists, protocol.Bool(cached))
	}
	return protocol.Array(exists...)
}

func (c *conn) scriptFlush(args [][]byte) protocol.Value {
	if !syncOrAsync(args[2:]) {
		return protocol.Errorf("ERR SCRIPT FLUSH only support SYNC|ASYNC option")
	}
	c.scripts.Flush()
	return protocol.OK
}

// scriptKill has nothing to do: scripts block no other client and end by their own limits.
func scriptKill(*conn, [][]byte) protocol.Value {
	return protocol.Errorf("NOTBUSY No scripts in execution right now.")
}
