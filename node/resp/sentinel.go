package resp

import (
	"slices"
	"strconv"

	"github.com/ringfort/ringfort/node/resp/protocol"
	"github.com/ringfort/ringfort/node/resp/sentinel"
	"github.com/ringfort/ringfort/node/resp/topology"
)

// This file has the SENTINEL command. Package sentinel chooses the master.

// masterName is what SENTINEL MASTERS calls the cluster. The other subcommands accept any name.
const masterName = "mymaster"

// switchChannel is where Sentinel announces a new master. Clients connect to any address that it carries.
const switchChannel = "+switch-master"

func sentinelCommand() *entry {
	return define("sentinel", -2, nil).with(
		define("get-master-addr-by-name", 3, withAdvice(sentinelAddress)),
		define("master", 3, withAdvice(sentinelMaster)),
		define("masters", 2, withAdvice(sentinelMasters)),
		define("sentinels", 3, withAdvice(sentinelPeers)),
		define("replicas", 3, withAdvice(sentinelReplicas)),
		define("slaves", 3, withAdvice(sentinelReplicas)),
	)
}

func withAdvice(serve func(sentinel.Advice, [][]byte) protocol.Value) handler {
	return func(c *conn, args [][]byte) protocol.Value {
		if c.cluster {
			return protocol.Errorf("ERR this port is for clients in cluster mode; send SENTINEL to the port of --redis-listen")
		}
		return serve(c.opts.Sentinel.Advise(c.life), args)
	}
}

// sentinelAddress and sentinelMasters report a missing master without an error, after which redis-py and
// redis-rb would not ask their next sentinel.
func sentinelAddress(advice sentinel.Advice, _ [][]byte) protocol.Value {
	if advice.Master == nil {
		return protocol.NullArray
	}
	host, port := splitAddress(advice.Master.Address)
	return protocol.Array(protocol.Bulk(host), decimal(port))
}

func sentinelMasters(advice sentinel.Advice, _ [][]byte) protocol.Value {
	if advice.Master == nil {
		return protocol.Array()
	}
	return protocol.Array(describeMaster(advice, masterName))
}

func sentinelMaster(advice sentinel.Advice, args [][]byte) protocol.Value {
	if advice.Master == nil {
		return protocol.Errorf("TRYAGAIN this node is not ready or is cut off from the cluster; ask another node")
	}
	return describeMaster(advice, string(args[2]))
}

func sentinelPeers(advice sentinel.Advice, _ [][]byte) protocol.Value {
	var peers []protocol.Value
	for _, p := range advice.Others {
		peers = append(peers, describeInstance(p, string(p.ID), "sentinel"))
	}
	return protocol.Array(peers...)
}

// sentinelReplicas lists none, because clients reject a replica whose ROLE is master.
func sentinelReplicas(sentinel.Advice, [][]byte) protocol.Value { return protocol.Array() }

func describeMaster(advice sentinel.Advice, name string) protocol.Value {
	return describeInstance(*advice.Master, name, "master", "num-slaves", decimal(0), "num-other-sentinels", decimal(len(advice.Others)))
}

func describeInstance(p topology.PlainPort, name, flags string, more ...any) protocol.Value {
	host, port := splitAddress(p.Address)
	common := []any{
		"name", protocol.Bulk(name), "ip", protocol.Bulk(host), "port", decimal(port),
		"runid", protocol.Bulk(p.ID), "flags", protocol.Bulk(flags),
	}
	return fields(slices.Concat(common, more)...)
}

// decimal returns a number as a string, which is how Sentinel sends all numbers.
func decimal(n int) protocol.Value { return protocol.Bulk(strconv.Itoa(n)) }

// disconnectPlainClients closes each connection of the plain port once it has answered the requests that it
// has read. Those of Sentinel clients cannot be told from the others.
func (s *Server) disconnectPlainClients() {
	plain := slices.DeleteFunc(s.connections(), func(c *conn) bool { return c.cluster })
	for _, c := range plain {
		c.socket.interrupt()
	}
	if len(plain) > 0 && s.warnings.due("sentinel", s.opts.Executor.Now()) {
		s.opts.Logger.Warn("this node is not ready or is cut off; disconnecting Redis clients so that they fail over", "connections", len(plain))
	}
}
