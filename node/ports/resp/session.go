package resp

import (
	"bytes"
	"cmp"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/ringfort/ringfort/node/auth/access"
	"github.com/ringfort/ringfort/node/ports/resp/command"
	"github.com/ringfort/ringfort/node/ports/resp/protocol"
	"github.com/ringfort/ringfort/node/ports/resp/pubsub"
)

// This file has the commands about connections.

const maxLabelBytes = 256

func (c *conn) hello(args [][]byte) protocol.Value {
	version := int64(2)
	if c.out.RESP3 {
		version = 3
	}
	if len(args) > 1 {
		var valid bool
		if version, valid = protocol.ParseInt(args[1]); !valid {
			return protocol.Errorf("ERR Protocol version is not an integer or out of range")
		}
		if version != 2 && version != 3 {
			return protocol.Errorf("NOPROTO unsupported protocol version")
		}
	}
	if problem := c.helloOptions(args[min(2, len(args)):]); problem.IsError() {
		return problem
	}
	c.out.RESP3 = version == 3
	c.setIdentity(&c.identity.protocol, strconv.FormatInt(version, 10))
	return fields(
		"server", protocol.Bulk("redis"), "version", protocol.Bulk(redisVersion), "proto", protocol.Int(version), "id", protocol.Int(c.id),
		"mode", protocol.Bulk(c.mode()), "role", protocol.Bulk(c.helloRole()), "modules", protocol.Array(),
	)
}

func (c *conn) helloOptions(args [][]byte) protocol.Value {
	var name []byte
	for len(args) > 0 {
		switch {
		case command.Is(args[0], "auth") && len(args) >= 3:
			if reply := c.authenticate(args[1], args[2]); reply.IsError() {
				return reply
			}
			args = args[3:]
		case command.Is(args[0], "setname") && len(args) >= 2:
			name, args = args[1], args[2:]
		default:
			return protocol.Errorf("ERR Syntax error in HELLO option '%.128s'", args[0])
		}
	}
	if problem := c.authorize("hello", access.Keys); problem.IsError() || name == nil {
		return problem
	}
	return c.setLabel(&c.identity.name, name)
}

// fields returns a map from alternating names, which are strings, and values.
func fields(pairs ...any) protocol.Value {
	var items []protocol.Value
	for pair := range slices.Chunk(pairs, 2) {
		items = append(items, protocol.Bulk(pair[0].(string)), pair[1].(protocol.Value))
	}
	return protocol.Map(items...)
}

func (c *conn) mode() string {
	if c.cluster {
		return "cluster"
	}
	if c.sentinel {
		return "sentinel"
	}
	return "standalone"
}

func (c *conn) quit([][]byte) protocol.Value {
	c.closing = true
	return protocol.OK
}

// refuseHTTP closes the connection of a browser, before the body of its request is taken for commands.
func (c *conn) refuseHTTP([][]byte) protocol.Value {
	c.closing = true
	return protocol.Errorf("ERR this is the Redis port; send HTTP requests to --http-listen")
}

func (c *conn) reset([][]byte) protocol.Value {
	c.closePubSub()
	c.endTransaction()
	c.out.RESP3, c.tracking = false, tracking{}
	c.order = configuredOrder
	c.readOnly.Store(false)
	c.setDatabase(0)
	c.setIdentity(&c.identity.name, "")
	c.setIdentity(&c.identity.protocol, "")
	c.logOut()
	return protocol.Status("RESET")
}

func (c *conn) setIdentity(field *string, value string) {
	c.identity.Lock()
	defer c.identity.Unlock()
	*field = value
}

// setLabel accepts only what keeps the lines of CLIENT LIST intact.
func (c *conn) setLabel(field *string, label []byte) protocol.Value {
	if bytes.ContainsFunc(label, func(r rune) bool { return r <= ' ' || r > '~' }) {
		return protocol.Errorf("ERR Client names cannot contain spaces, newlines or special characters.")
	}
	if len(label) > maxLabelBytes {
		return protocol.Errorf("ERR Client names may have at most %d bytes.", maxLabelBytes)
	}
	c.setIdentity(field, string(label))
	return protocol.OK
}

func (c *conn) clientID([][]byte) protocol.Value { return protocol.Int(c.id) }

func (c *conn) clientGetName([][]byte) protocol.Value {
	if c.identity.name == "" { // only this goroutine writes it
		return protocol.Null
	}
	return protocol.Bulk(c.identity.name)
}

func (c *conn) clientSetName(args [][]byte) protocol.Value {
	return c.setLabel(&c.identity.name, args[2])
}

func (c *conn) clientSetInfo(args [][]byte) protocol.Value {
	switch {
	case command.Is(args[2], "lib-name"):
		return c.setLabel(&c.identity.libName, args[3])
	case command.Is(args[2], "lib-ver"):
		return c.setLabel(&c.identity.libVersion, args[3])
	}
	return protocol.Errorf("ERR Unrecognized option '%.128s'", args[2])
}

// attributes returns what CLIENT LIST shows and CLIENT KILL selects by, as names and values. Clients
// expect all fields of Redis, so those that are not tracked have the values of an idle connection.
func (c *conn) attributes() [][2]string {
	c.identity.Lock()
	defer c.identity.Unlock()
	topics := func(kind pubsub.Kind) string { return strconv.Itoa(c.identity.topics[kind]) }
	flags := "N"
	if slices.Max(c.identity.topics[:]) > 0 {
		flags = "P"
	}
	return [][2]string{
		{"id", strconv.FormatInt(c.id, 10)}, {"addr", c.socket.raw.RemoteAddr().String()}, {"laddr", c.socket.raw.LocalAddr().String()},
		{"fd", "-1"}, {"name", c.identity.name}, {"age", strconv.Itoa(int(time.Since(c.opened).Seconds()))}, {"idle", "0"},
		{"flags", flags}, {"db", c.env.Database.String()}, {"sub", topics(pubsub.Channel)}, {"psub", topics(pubsub.Pattern)}, {"ssub", topics(pubsub.ShardChannel)},
		{"multi", "-1"}, {"qbuf", "0"}, {"qbuf-free", "0"},
		{"argv-mem", "0"}, {"multi-mem", "0"}, {"rbs", "0"}, {"rbp", "0"}, {"obl", "0"}, {"oll", "0"}, {"omem", "0"}, {"tot-mem", "0"},
		{"events", "r"}, {"cmd", "NULL"}, {"user", cmp.Or(c.identity.user, "default")}, {"redir", "-1"}, {"resp", cmp.Or(c.identity.protocol, "2")},
		{"lib-name", c.identity.libName}, {"lib-ver", c.identity.libVersion},
	}
}

// hasType is the TYPE filter of CLIENT LIST and CLIENT KILL.
func (c *conn) hasType(name []byte) bool {
	if slices.Contains(c.attributes(), [2]string{"flags", "P"}) {
		return command.Is(name, "pubsub")
	}
	return command.Is(name, "normal")
}

func describe(conns ...*conn) protocol.Value {
	var text strings.Builder
	for _, c := range conns {
		var pairs []string
		for _, a := range c.attributes() {
			pairs = append(pairs, a[0]+"="+a[1])
		}
		fmt.Fprintln(&text, strings.Join(pairs, " "))
	}
	return protocol.Verbatim(text.String())
}

func (c *conn) clientInfo([][]byte) protocol.Value { return describe(c) }

func (c *conn) clientList(args [][]byte) protocol.Value {
	conns := c.connections()
	switch filter := args[2:]; {
	case len(filter) == 0:
	case len(filter) == 2 && command.Is(filter[0], "type"):
		conns = slices.DeleteFunc(conns, func(other *conn) bool { return !other.hasType(filter[1]) })
	case len(filter) > 1 && command.Is(filter[0], "id"):
		ids := make(map[string]bool)
		for _, id := range filter[1:] {
			ids[string(id)] = true
		}
		conns = slices.DeleteFunc(conns, func(other *conn) bool { return !ids[strconv.FormatInt(other.id, 10)] })
	default:
		return command.ErrSyntax
	}
	return describe(conns...)
}

func (c *conn) clientKill(args [][]byte) protocol.Value {
	filters, byAddress := args[2:], len(args) == 3
	if byAddress {
		filters = [][]byte{[]byte("addr"), args[2], []byte("skipme"), []byte("no")}
	}
	if len(filters)%2 != 0 {
		return command.ErrSyntax
	}
	victims, skipSelf := c.connections(), true
	for filter := range slices.Chunk(filters, 2) {
		switch name, value := strings.ToLower(string(filter[0])), filter[1]; name {
		case "id", "addr", "laddr", "user":
			victims = slices.DeleteFunc(victims, func(v *conn) bool { return !slices.Contains(v.attributes(), [2]string{name, string(value)}) })
		case "type":
			victims = slices.DeleteFunc(victims, func(v *conn) bool { return !v.hasType(value) })
		case "skipme":
			skipSelf = !command.Is(value, "no")
		default:
			return command.ErrSyntax
		}
	}
	victims = slices.DeleteFunc(victims, func(v *conn) bool { return v == c && skipSelf })
	for _, v := range victims {
		if v == c {
			c.closing = true
		} else {
			v.socket.cut()
		}
	}
	switch {
	case !byAddress:
		return protocol.Int(len(victims))
	case len(victims) == 0:
		return protocol.Errorf("ERR No such client")
	}
	return protocol.OK
}

// onOrOff accepts the switches of eviction, which never happens here.
func onOrOff(_ *conn, args [][]byte) protocol.Value {
	if !command.Is(args[2], "on") && !command.Is(args[2], "off") {
		return command.ErrSyntax
	}
	return protocol.OK
}
