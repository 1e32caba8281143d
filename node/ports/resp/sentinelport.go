package resp

import (
	"fmt"

	"github.com/ringfort/ringfort/node/ports/resp/protocol"
)

// This file has what sets the Sentinel port apart. It serves no data, and reports itself as a sentinel.

var sentinelInfoSections = []string{"Server", "Clients", "Stats", "CPU", "Sentinel"}

// sentinelPortCommands shares its entries with the full table, and thus their statistics.
func sentinelPortCommands(all map[string]*entry) map[string]*entry {
	table := make(map[string]*entry)
	for _, name := range []string{
		"sentinel", "subscribe", "unsubscribe", "psubscribe", "punsubscribe",
		"auth", "client", "command", "hello", "info", "ping", "quit", "reset", "role", "post", "host:",
	} {
		table[name] = all[name]
	}
	return table
}

// available returns the commands of the connection's port.
func (c *conn) available() map[string]*entry {
	if c.sentinel {
		return c.sentinelCommands
	}
	return c.commands
}

func notOnSentinelPort(name []byte) protocol.Value {
	return protocol.Errorf("ERR unknown command '%.128s' on the Sentinel port; data is served on the port of --redis-listen", name)
}

func (c *conn) sentinelRole() protocol.Value {
	var names []protocol.Value
	for _, name := range c.opts.Sentinel.Names() {
		names = append(names, protocol.Bulk(name))
	}
	return protocol.Array(protocol.Bulk("sentinel"), protocol.Array(names...))
}

func (c *conn) sentinelInfo() string {
	var masters []any
	for _, name := range c.opts.Sentinel.Names() {
		if advice := c.advise(name); advice.Master != nil {
			masters = append(masters, fmt.Sprint("master", len(masters)/2),
				fmt.Sprintf("name=%s,status=ok,address=%s,slaves=%d,sentinels=%d",
					name, advice.Master.Address, len(c.describeReplicas(advice)), len(c.describePeers(advice))+1))
		}
	}
	return lines("sentinel_masters", len(masters)/2, "sentinel_tilt", 0) + lines(masters...)
}
