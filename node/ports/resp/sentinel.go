package resp

import (
	"slices"
	"strconv"
	"strings"

	"github.com/ringfort/ringfort/node/auth/access"
	"github.com/ringfort/ringfort/node/ports/resp/command"
	"github.com/ringfort/ringfort/node/ports/resp/protocol"
	"github.com/ringfort/ringfort/node/ports/resp/sentinel"
)

// This file has the SENTINEL command. Package sentinel chooses the masters.

var errNoMaster = protocol.Errorf("TRYAGAIN this node is not ready, is cut off, is not in the primary cluster, or knows no node with --redis-listen; ask another node")

func sentinelCommand() *entry {
	subcommands := []*entry{
		define("get-master-addr-by-name", 3, (*conn).sentinelAddress),
		define("master", 3, (*conn).sentinelMaster),
		define("masters", 2, (*conn).sentinelMasters),
		define("sentinels", 3, (*conn).sentinelPeers),
		define("replicas", 3, (*conn).sentinelReplicas),
		define("slaves", 3, (*conn).sentinelReplicas),
		define("myid", 2, (*conn).clusterMyID),
		define("ckquorum", 3, (*conn).sentinelCheckQuorum),
		define("failover", 3, (*conn).sentinelFailOver).needs(access.Operate),
	}
	for _, e := range subcommands {
		serve := e.serve
		e.serve = func(c *conn, args [][]byte) protocol.Value {
			if c.cluster {
				return protocol.Errorf("ERR this port is for clients in cluster mode; send SENTINEL to the port of --redis-listen")
			}
			return serve(c, args)
		}
	}
	return define("sentinel", -2, nil).with(subcommands...)
}

// probingTool begins the names of RedisInsight's connections. It takes any server that answers SENTINEL MASTERS
// for a sentinel without data. redis-py needs that answer, and nothing else tells the two apart (docs/design/ports.md).
const probingTool = "redisinsight"

// hidesSentinel reports whether a SENTINEL request is unknown, as it is to a Redis that serves data.
func (c *conn) hidesSentinel(args [][]byte) bool {
	if c.sentinel {
		return false
	}
	probes := len(args) == 2 && command.Is(args[1], "masters") && strings.HasPrefix(c.identity.name, probingTool) // only this goroutine writes the name
	return probes || c.opts.HidesSentinel()
}

func (c *conn) advise(name string) sentinel.Advice { return c.opts.Sentinel.Advise(c.life, name) }

func (c *conn) isPrimary() bool { return c.opts.NotPrimary == nil || c.opts.NotPrimary() == nil }

// sentinelAddress and sentinelMasters report a missing master without an error, after which redis-py and
// redis-rb would not ask their next sentinel.
func (c *conn) sentinelAddress(args [][]byte) protocol.Value {
	master := c.advise(string(args[2])).Master
	if master == nil {
		return protocol.NullArray
	}
	host, port := splitAddress(master.Address)
	return protocol.Array(protocol.Bulk(host), decimal(port))
}

func (c *conn) sentinelMasters([][]byte) protocol.Value {
	var masters []protocol.Value
	for _, name := range c.opts.Sentinel.Names() {
		if master := c.describeMaster(name); !master.IsError() {
			masters = append(masters, master)
		}
	}
	return protocol.Array(masters...)
}

func (c *conn) sentinelMaster(args [][]byte) protocol.Value { return c.describeMaster(string(args[2])) }

func (c *conn) sentinelPeers(args [][]byte) protocol.Value {
	return protocol.Array(c.describePeers(c.advise(string(args[2])))...)
}

func (c *conn) sentinelReplicas(args [][]byte) protocol.Value {
	return protocol.Array(c.describeReplicas(c.advise(string(args[2])))...)
}

func (c *conn) sentinelCheckQuorum(args [][]byte) protocol.Value {
	advice := c.advise(string(args[2]))
	if advice.Master == nil {
		return protocol.Errorf("NOQUORUM this node is not ready or is cut off from the cluster; see kvctl cluster status")
	}
	return protocol.Status("OK " + strconv.Itoa(len(c.describePeers(advice))+1) + " usable Sentinels")
}

func (c *conn) sentinelFailOver(args [][]byte) protocol.Value {
	switch name := string(args[2]); {
	case c.advise(name).Master == nil:
		return errNoMaster
	case !c.opts.Sentinel.FailOver(c.life, name):
		return protocol.Errorf("NOGOODSLAVE no other node with --redis-listen is ready; see kvctl cluster status")
	}
	return protocol.OK
}

func (c *conn) describeMaster(name string) protocol.Value {
	advice := c.advise(name)
	if advice.Master == nil {
		return errNoMaster
	}
	others := len(c.describePeers(advice))
	return describeInstance(name, advice.Master.Address, advice.Master.Node, "master", "num-slaves", decimal(len(c.describeReplicas(advice))),
		"num-other-sentinels", decimal(others), "quorum", decimal((others+1)/2+1), "config-epoch", decimal(int(advice.Master.Epoch)))
}

// describePeers lists the same kind of port that the client is using.
func (c *conn) describePeers(advice sentinel.Advice) (peers []protocol.Value) {
	for _, p := range advice.Nodes {
		address := p.PlainAddress
		if c.sentinel {
			address = p.SentinelAddress
		}
		if address != "" && p.ID != c.opts.Self {
			peers = append(peers, describeInstance(string(p.ID), address, string(p.ID), "sentinel"))
		}
	}
	return peers
}

// describeReplicas lists none on the plain port, because some clients reject a replica whose ROLE is master.
// But StackExchange.Redis must know a node before it becomes the master. It would otherwise alternate between
// the old master and the new one, which reorders its commands.
func (c *conn) describeReplicas(advice sentinel.Advice) (replicas []protocol.Value) {
	if !c.sentinel || advice.Master == nil {
		return nil
	}
	host, port := splitAddress(advice.Master.Address)
	for _, n := range advice.Nodes {
		if n.PlainAddress != "" && string(n.ID) != advice.Master.Node {
			replicas = append(replicas, describeInstance(n.PlainAddress, n.PlainAddress, string(n.ID), "slave",
				"master-link-status", protocol.Bulk("ok"), "master-host", protocol.Bulk(host), "master-port", decimal(port)))
		}
	}
	return replicas
}

func describeInstance(name, address, id, flags string, more ...any) protocol.Value {
	host, port := splitAddress(address)
	common := []any{
		"name", protocol.Bulk(name), "ip", protocol.Bulk(host), "port", decimal(port),
		"runid", protocol.Bulk(id), "flags", protocol.Bulk(flags),
	}
	return fields(slices.Concat(common, more)...)
}

// decimal returns a number as a string, which is how Sentinel sends all numbers.
func decimal(n int) protocol.Value { return protocol.Bulk(strconv.Itoa(n)) }
