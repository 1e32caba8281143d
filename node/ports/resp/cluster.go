package resp

import (
	"cmp"
	"fmt"
	"net"
	"slices"
	"strconv"
	"strings"

	"github.com/ringfort/ringfort/node/ports/resp/protocol"
	"github.com/ringfort/ringfort/node/ports/resp/topology"
	"github.com/ringfort/ringfort/shardmap"
)

// This file has the CLUSTER command. A Redis node is either a primary or a replica, whereas a Ringfort
// node leads some shards and follows others. So every node appears as a primary without replicas.
//
// Many clients know only the nodes in CLUSTER SLOTS. If one node owns all slots, they could not find its
// successor, so that reply then lists the other nodes as its replicas.

func (c *conn) topology() *topology.Topology { return c.opts.Directory.Current(c.life) }

// locate sends a client only to a node that has just confirmed its leadership. During an election the command
// waits here instead, which spares the client a dead address.
func (c *conn) locate(leader shardmap.LeaderHint) string {
	if c.readOnly.Load() && c.topology().HasOneOwner() { // the client expects a replica to serve it
		return ""
	}
	primary := c.opts.Directory.Confirm(c.life, leader)
	if primary == nil {
		return ""
	}
	host, port := splitAddress(primary.Address)
	return fmt.Sprintf("%s:%d", host, port)
}

// splitAddress returns an IPv6 host without brackets, which is how Redis writes it.
func splitAddress(address string) (host string, port int) {
	host, text, _ := net.SplitHostPort(address) // the node has validated its address
	port, _ = strconv.Atoi(text)
	return host, port
}

func (c *conn) enableReplicaReads([][]byte) protocol.Value {
	c.readOnly.Store(true)
	return protocol.OK
}

func (c *conn) disableReplicaReads([][]byte) protocol.Value {
	c.readOnly.Store(false)
	return protocol.OK
}

func slotsNode(p topology.Primary) protocol.Value {
	host, port := splitAddress(p.Address)
	return protocol.Array(protocol.Bulk(host), protocol.Int(port), protocol.Bulk(p.ID), protocol.Map())
}

func (c *conn) clusterSlots([][]byte) protocol.Value {
	t := c.topology()
	var ranges, replicas []protocol.Value
	if t.HasOneOwner() {
		for _, p := range t.Primaries {
			if len(p.Slots) == 0 {
				replicas = append(replicas, slotsNode(p))
			}
		}
	}
	for _, p := range t.Primaries {
		for _, arc := range p.Slots {
			items := []protocol.Value{protocol.Int(arc.From), protocol.Int(arc.To - 1), slotsNode(p)}
			ranges = append(ranges, protocol.Array(append(items, replicas...)...))
		}
	}
	slices.SortFunc(ranges, func(a, b protocol.Value) int { return cmp.Compare(a.Items[0].Int, b.Items[0].Int) })
	return protocol.Array(ranges...)
}

func (c *conn) clusterShards([][]byte) protocol.Value {
	portField := "port"
	if c.opts.TLS != nil {
		portField = "tls-port"
	}
	var shards []protocol.Value
	for _, p := range c.topology().Primaries {
		var bounds []protocol.Value
		for _, arc := range p.Slots {
			bounds = append(bounds, protocol.Int(arc.From), protocol.Int(arc.To-1))
		}
		host, port := splitAddress(p.Address)
		node := fields(
			"id", protocol.Bulk(p.ID), portField, protocol.Int(port), "ip", protocol.Bulk(host), "endpoint", protocol.Bulk(host),
			"role", protocol.Bulk("master"), "replication-offset", protocol.Int(0), "health", protocol.Bulk("online"),
		)
		shards = append(shards, fields("slots", protocol.Array(bounds...), "nodes", protocol.Array(node)))
	}
	return protocol.Array(shards...)
}

func (c *conn) clusterNodes([][]byte) protocol.Value {
	var text strings.Builder
	for i, p := range c.topology().Primaries {
		flags := "master"
		if p.ID == c.opts.Self {
			flags = "myself,master"
		}
		host, port := splitAddress(p.Address)
		fmt.Fprintf(&text, "%s %s:%d@0 %s - 0 0 %d connected", p.ID, host, port, flags, i+1)
		for _, arc := range p.Slots {
			fmt.Fprintf(&text, " %d-%d", arc.From, arc.To-1)
		}
		text.WriteByte('\n')
	}
	return protocol.Verbatim(text.String())
}

// clusterInfo reports the state "fail" if most slots have no leader. Clients refuse to start in that
// state, so one shard without quorum must not cause it.
func (c *conn) clusterInfo([][]byte) protocol.Value {
	t := c.topology()
	state, assigned, owners := "ok", 0, 0
	for _, p := range t.Primaries {
		owners += min(len(p.Slots), 1)
		for _, arc := range p.Slots {
			assigned += arc.Len()
		}
	}
	if t.Leaderless > shardmap.Slots/2 {
		state = "fail"
	}
	return protocol.Verbatim(lines(
		"cluster_state", state, "cluster_slots_assigned", assigned, "cluster_slots_ok", assigned-t.Leaderless,
		"cluster_slots_pfail", t.Leaderless, "cluster_slots_fail", 0,
		"cluster_known_nodes", len(t.Primaries), "cluster_size", owners, "cluster_current_epoch", t.Epoch, "cluster_my_epoch", t.Epoch,
	))
}

func (c *conn) clusterMyID([][]byte) protocol.Value { return protocol.Bulk(c.opts.Self) }

func (c *conn) clusterReplicas(args [][]byte) protocol.Value {
	if c.topology().Primary(shardmap.NodeID(args[2])) == nil {
		return protocol.Errorf("ERR Unknown node %.128s", args[2])
	}
	return protocol.Array()
}

func clusterKeySlot(_ *conn, args [][]byte) protocol.Value {
	return protocol.Int(shardmap.SlotOf(args[2]))
}
