package resp

import (
	"maps"
	"slices"
	"strings"

	"github.com/ringfort/ringfort/node/auth/access"
	"github.com/ringfort/ringfort/node/ports/resp/command"
	"github.com/ringfort/ringfort/node/ports/resp/protocol"
)

// entry is a command or a subcommand. It has either data or serve; a container may have neither.
type entry struct {
	command.Signature
	// right is what the caller needs. With access.Keys, the executor checks each key as it is used.
	right       access.Right
	data        *command.Command
	waits       *command.Blocking // in addition to data
	serve       handler
	survey      surveyHandler // serves it in transactions and scripts, although it has no data
	subcommands map[string]*entry
	immediate   bool // MULTI does not queue it
	onDatabase  bool // it uses keys, although its flags do not say so
	clusterOnly bool
	hidden      bool // COMMAND does not list it
	stats       commandStats
}

type handler = func(c *conn, args [][]byte) protocol.Value

func define(name string, arity int, serve handler) *entry {
	return &entry{Signature: command.Signature{Name: name, Arity: arity}, right: access.Keys, serve: serve}
}

func (e *entry) needs(right access.Right) *entry { e.right = right; return e }

func (e *entry) flagged(flags command.Flags) *entry { e.Flags = flags; return e }

func (e *entry) unqueued() *entry { e.immediate = true; return e }

func (e *entry) withKeys() *entry { e.onDatabase = true; return e }

func (e *entry) inCluster() *entry {
	e.clusterOnly = true
	for _, sub := range e.subcommands {
		sub.clusterOnly = true
	}
	return e
}

// with adds subcommands, and a HELP that lists them.
func (e *entry) with(subcommands ...*entry) *entry {
	e.subcommands = make(map[string]*entry)
	help := func(*conn, [][]byte) protocol.Value {
		lines := []protocol.Value{protocol.Status(strings.ToUpper(e.Name) + " <subcommand> [<arg> ...]. Subcommands are:")}
		for _, name := range slices.Sorted(maps.Keys(e.subcommands)) {
			lines = append(lines, protocol.Status(strings.ToUpper(name)))
		}
		return protocol.Array(lines...)
	}
	for _, sub := range append(subcommands, define("help", 2, help)) {
		e.subcommands[sub.Name] = sub
		sub.Name = e.Name + "|" + sub.Name
	}
	return e
}

// resolve returns the subcommand of a request if its command has any, and nil if either is unknown.
func (s *Server) resolve(args [][]byte) *entry {
	e := lookup(s.commands, args[0])
	if e != nil && e.subcommands != nil && len(args) > 1 {
		return lookup(e.subcommands, args[1])
	}
	return e
}

// httpTrap is a word that begins a line of an HTTP request.
func httpTrap(word string) *entry {
	e := define(word, -1, (*conn).refuseHTTP).needs(access.Anybody).unqueued()
	e.hidden = true
	return e
}

func ok(*conn, [][]byte) protocol.Value { return protocol.OK }

// commandTable returns all commands by name.
func (s *Server) commandTable() map[string]*entry {
	watch := define("watch", -2, (*conn).watch).unqueued().withKeys()
	watch.FirstKey, watch.LastKey, watch.KeyStep = 1, -1, 1
	entries := []*entry{
		define("hello", -1, (*conn).hello).needs(access.Anybody),
		define("auth", -2, (*conn).auth).needs(access.Anybody),
		define("quit", -1, (*conn).quit).needs(access.Anybody).unqueued(),
		define("reset", 1, (*conn).reset).needs(access.Anybody).unqueued(),
		httpTrap("post"),
		httpTrap("host:"),
		define("client", -2, nil).with(
			define("id", 2, (*conn).clientID),
			define("getname", 2, (*conn).clientGetName),
			define("setname", 3, (*conn).clientSetName),
			define("setinfo", 4, (*conn).clientSetInfo),
			define("info", 2, (*conn).clientInfo),
			define("list", -2, (*conn).clientList).needs(access.View),
			define("kill", -3, (*conn).clientKill).needs(access.Operate),
			define("no-evict", 3, onOrOff),
			define("no-touch", 3, onOrOff),
			define("pipeline", -2, (*conn).clientPipeline),
			define("tracking", -3, (*conn).clientTracking),
			define("caching", 3, (*conn).clientCaching),
		),

		define("multi", 1, (*conn).multi).unqueued(),
		define("exec", 1, (*conn).exec).unqueued().withKeys(),
		define("discard", 1, (*conn).discard).unqueued(),
		watch,
		define("unwatch", 1, (*conn).unwatch),
		define("script", -2, nil).with(
			define("load", 3, (*conn).scriptLoad),
			define("exists", -3, (*conn).scriptExists),
			define("flush", -2, (*conn).scriptFlush).needs(access.Operate),
			define("kill", 2, scriptKill),
		),

		define("scan", -2, (*conn).scan).flagged(command.Reads).surveying((*conn).surveyScan),
		define("keys", 2, (*conn).keys).flagged(command.Reads).surveying((*conn).surveyKeys),
		define("dbsize", 1, (*conn).dbSize).flagged(command.Reads).surveying((*conn).surveySize),
		define("randomkey", 1, (*conn).randomKey).flagged(command.Reads),
		define("flushdb", -1, (*conn).flush).flagged(command.Writes),
		define("flushall", -1, (*conn).flushAll).flagged(command.Writes),

		define("cluster", -2, nil).with(
			define("slots", 2, (*conn).clusterSlots),
			define("shards", 2, (*conn).clusterShards),
			define("nodes", 2, (*conn).clusterNodes),
			define("info", 2, (*conn).clusterInfo),
			define("myid", 2, (*conn).clusterMyID),
			define("replicas", 3, (*conn).clusterReplicas),
			define("keyslot", 3, clusterKeySlot),
			define("countkeysinslot", 3, (*conn).countKeysInSlot).withKeys(),
			define("getkeysinslot", 4, (*conn).getKeysInSlot).withKeys(),
		).inCluster(),
		define("readonly", 1, (*conn).enableReplicaReads).inCluster(),
		define("readwrite", 1, (*conn).disableReplicaReads).inCluster(),
		define("asking", 1, ok).inCluster(),

		define("command", -1, (*conn).commandInfo).with(
			define("info", -2, (*conn).commandInfo),
			define("count", 2, (*conn).commandCount),
			define("list", 2, (*conn).commandList),
			define("docs", -2, commandDocs),
			define("getkeys", -3, (*conn).commandGetKeys),
		),
		define("info", -1, (*conn).info).surveying((*conn).surveyInfo),
		define("config", -2, nil).with(
			define("get", -3, (*conn).configGet),
			define("set", -4, (*conn).configSet).needs(access.Operate),
			define("resetstat", 2, (*conn).configResetStat).needs(access.Operate),
		),
		define("xgroup", -2, nil).with(),
		define("xinfo", -2, nil).with(),
		sentinelCommand(),
		define("role", 1, role),
		define("wait", 3, (*conn).wait),
		define("lastsave", 1, (*conn).lastSave),
	}
	for _, cmd := range slices.Concat(command.All, command.Collections(), s.scriptCommands()) {
		entries = append(entries, &entry{Signature: cmd.Signature, right: access.Keys, data: cmd})
	}
	table := make(map[string]*entry)
	for _, e := range slices.Concat(entries, publishCommands(), subscribeCommands(), blockingCommands()) {
		if container, name, isSubcommand := strings.Cut(e.Name, "|"); isSubcommand {
			table[container].subcommands[name] = e
		} else {
			table[e.Name] = e
		}
	}
	return table
}
