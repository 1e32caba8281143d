package resp

import (
	"maps"
	"slices"

	"github.com/ringfort/ringfort/node/ports/resp/command"
	"github.com/ringfort/ringfort/node/ports/resp/protocol"
)

// This file has COMMAND, from which cluster clients learn where the keys of a request are.

func byName(table map[string]*entry) (entries []*entry) {
	for _, name := range slices.Sorted(maps.Keys(table)) {
		if !table[name].hidden {
			entries = append(entries, table[name])
		}
	}
	return entries
}

// entries returns all commands, each followed by its subcommands.
func (s *Server) entries() []*entry { return withSubcommands(s.commands) }

func withSubcommands(table map[string]*entry) (entries []*entry) {
	for _, e := range byName(table) {
		entries = append(append(entries, e), byName(e.subcommands)...)
	}
	return entries
}

func (e *entry) describe() protocol.Value {
	var flags, subcommands []protocol.Value
	switch {
	case e.Flags&command.Reads != 0:
		flags = append(flags, protocol.Status("readonly"))
	case e.Flags&command.Writes != 0:
		flags = append(flags, protocol.Status("write"))
	}
	if e.Flags&(command.Counted|command.CountedFirst|command.Streams) != 0 {
		flags = append(flags, protocol.Status("movablekeys"))
	}
	for _, sub := range byName(e.subcommands) {
		subcommands = append(subcommands, sub.describe())
	}
	categories, tips, keySpecs := protocol.Set(), protocol.Set(), protocol.Set()
	return protocol.Array(protocol.Bulk(e.Name), protocol.Int(e.Arity), protocol.Set(flags...),
		protocol.Int(e.FirstKey), protocol.Int(e.LastKey), protocol.Int(e.KeyStep), categories, tips, keySpecs, protocol.Array(subcommands...))
}

func (c *conn) commandInfo(args [][]byte) protocol.Value {
	entries := byName(c.available())
	if len(args) > 2 {
		entries = nil
		for _, name := range args[2:] {
			entries = append(entries, lookup(c.available(), name))
		}
	}
	described := map[*entry]protocol.Value{nil: protocol.Null} // a request may name a command many times
	replies := make([]protocol.Value, len(entries))
	for i, e := range entries {
		if _, known := described[e]; !known {
			described[e] = e.describe()
		}
		replies[i] = described[e]
	}
	return protocol.Array(replies...)
}

func (c *conn) commandCount([][]byte) protocol.Value { return protocol.Int(len(byName(c.available()))) }

func (c *conn) commandList([][]byte) protocol.Value {
	var names []protocol.Value
	for _, e := range withSubcommands(c.available()) {
		names = append(names, protocol.Bulk(e.Name))
	}
	return protocol.Array(names...)
}

// commandDocs fails, which makes redis-cli use its built-in help.
func commandDocs(*conn, [][]byte) protocol.Value {
	return protocol.Errorf("ERR COMMAND DOCS is not available; the supported commands are listed by COMMAND LIST")
}

func (c *conn) commandGetKeys(args [][]byte) protocol.Value {
	request := args[2:]
	e := c.resolve(request)
	switch {
	case e == nil:
		return protocol.Errorf("ERR Invalid command specified")
	case e.FirstKey == 0 && e.Flags&(command.Counted|command.CountedFirst|command.Streams) == 0:
		return protocol.Errorf("ERR The command has no key arguments")
	case !e.Accepts(len(request)):
		return protocol.Errorf("ERR Invalid number of arguments specified for command")
	}
	var keys []protocol.Value
	for _, key := range e.Keys(request) {
		keys = append(keys, protocol.Bulk(key))
	}
	return protocol.Array(keys...)
}
