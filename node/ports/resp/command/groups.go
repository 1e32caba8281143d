package command

import (
	"bytes"
	"strings"

	kvv1 "github.com/ringfort/ringfort/api/kv/v1"
	"github.com/ringfort/ringfort/internal/collection"
	"github.com/ringfort/ringfort/internal/database"
	"github.com/ringfort/ringfort/node/ports/resp/protocol"
)

// groupCommand returns a command on consumer groups. One with a name such as "xgroup|create" has its key
// after the subcommand.
func groupCommand(spec *collection.Spec, flags Flags) *Command {
	at, arity := 1, spec.Arity
	if strings.Contains(spec.Name, "|") {
		at, arity = 2, spec.Arity+1
		if spec.Arity < 0 {
			arity = spec.Arity - 1
		}
	}
	return &Command{Signature{spec.Name, arity, flags, at, at, 1}, func(env *Env, args [][]byte) Plan {
		p := planCollection(env, args[at], &collection.Command{Spec: spec, Args: args[at+1:]})
		p.reply = func(answers []*kvv1.Answer) protocol.Value {
			return explainGroupError(CollectionReply(answers[0]), args, at)
		}
		return p
	}}
}

// explainGroupError completes the errors that quote parts of the request which a collection does not get.
func explainGroupError(reply protocol.Value, args [][]byte, keyAt int) protocol.Value {
	switch {
	case isErrorOf(reply, collection.SubcommandSyntax):
		return protocol.Errorf("ERR unknown subcommand or wrong number of arguments for '%s'. Try %s HELP.", args[1], bytes.ToUpper(args[0]))
	case !isErrorOf(reply, collection.NoGroup, collection.NoGroupOrKey):
		return reply
	case keyAt == 1:
		return errNoGroup(args[1], args[2])
	}
	return protocol.Errorf("NOGROUP No such consumer group '%s' for key name '%s'", Quotable(args[3]), Quotable(database.Key(args[2])))
}
