//go:build linux

package network

import (
	"slices"
	"strings"
	"time"

	"github.com/ringfort/ringfort/tests/harness"
)

// fault is a row of the suite. It strikes a node that leads data shards and follows in the system
// shard. Unless its comment says otherwise, it spares the connections of clients and of HAProxy.
type fault struct {
	name      string
	wiring    wiring
	valueSize int
	signs     signs
	// overcome demands a healthy cluster while the fault lasts, and a counted failure of a link.
	overcome bool

	inject func(*trial)
	// These are optional.
	setUp      func(*cluster) // before the victim is chosen
	prepare    func(*trial)
	eachSecond func(r *trial, elapsed time.Duration)
	check      func(r *trial, last status)
}

// signs say how a fault must show: under one of the status codes, and as one of the alerts.
type signs struct{ codes, alerts []string }

var (
	unreachable = signs{[]string{"link_down", "node_unreachable"}, []string{"RingfortLinkDown", "RingfortMemberUnreachable"}}
	nodeDown    = signs{[]string{"node_unreachable"}, []string{"RingfortNodeDown"}}
	linkDown    = signs{[]string{"link_down"}, []string{"RingfortLinkDown"}}
	linkBad     = signs{[]string{"link_down", "link_slow", "node_slow"}, []string{"RingfortLinkDown", "RingfortLinkSlow", "RingfortNodeSlow"}}
	noGossip    = signs{[]string{"gossip_blocked"}, []string{"RingfortGossipBlocked"}}
)

var faults = []fault{
	{name: "isolated", signs: unreachable, inject: isolateVictim},
	{name: "zone", signs: nodeDown, setUp: followRestOfPage, inject: loseZone, check: checkZoneLoss},
	{name: "partial", signs: linkDown, inject: cutOneLink, eachSecond: showBrokenLink},
	{name: "one-way", signs: unreachable, inject: dropFromPeers("")},
	{name: "loss", signs: linkBad, inject: dropFromPeers(randomly(20))},
	{name: "flapping", signs: linkDown, inject: isolateVictim, eachSecond: flap},
	{name: "mtu", signs: linkDown, wiring: jumboFrames, valueSize: 6000, inject: dropLargePackets},
	{name: "mtu-forwarded", signs: linkDown, wiring: jumboFrames, valueSize: 6000, prepare: bypassVictim, inject: dropLargePackets},
	{name: "mtu-tunnel", signs: linkDown, wiring: jumboFrames, valueSize: 10000, inject: dropFromPeers("ip length > 8950"), check: checkLargePackets},
	{name: "bandwidth", signs: linkBad, valueSize: 6000, inject: limitBandwidth},
	{name: "data-port", signs: unreachable, prepare: addSpare, inject: blockPort(dataPort), check: checkRepair},
	{name: "inbound-port", signs: unreachable, inject: dropFromPeers(toPort(dataPort))},
	{name: "udp", signs: noGossip, inject: dropFromPeers("meta l4proto udp")},
	{name: "gossip", signs: noGossip, inject: blockPort(gossipPort)},
	{name: "forgotten", overcome: true, inject: forgetConnections},
	{name: "address", overcome: true, inject: changeAddress, check: checkAddress},
	{name: "address-no-gossip", overcome: true, signs: noGossip, inject: changeAddressWithoutGossip, check: checkAddress},
}

func from(nodes ...*node) string {
	var addresses []string
	for _, n := range nodes {
		addresses = append(addresses, n.ip)
	}
	return "ip saddr { " + strings.Join(addresses, ", ") + " } "
}

// cut drops the matching packets between a node and some others, in both directions.
func cut(n *node, match string, others ...*node) {
	n.drop(from(others...) + match)
	for _, other := range others {
		other.drop(from(n) + match)
	}
}

func isolateVictim(r *trial) { cut(r.victim, "", r.peers()...) }

// cutOneLink separates the victim from the node that has to move the leaders.
func cutOneLink(r *trial) { cut(r.victim, "", r.controller) }

func dropFromPeers(match string) func(*trial) {
	return func(r *trial) { r.victim.drop(from(r.peers()...) + match) }
}

var jumboFrames = wiring{mtu: 9000}

func dropLargePackets(r *trial) { r.victim.drop(from(r.peers()...) + "ip length > 4000") }

func checkLargePackets(r *trial, last status) {
	if !strings.Contains(last.String(), "large ones do not") {
		r.t.Error("status: it does not say that large packets are lost")
	}
}

// bypassVictim makes HAProxy use only the other nodes. The victim then forwards no reads, whose large
// responses would break its own connections and so cost it its leaderships.
func bypassVictim(r *trial) {
	r.victim.nft("add rule ip faults input tcp dport { " + httpPort + ", " + redisPort + " } reject with tcp reset")
}

// flapTime is how long a flapping link is down, and then up. It is long enough to break connections.
const flapTime = 4 * time.Second

func flap(r *trial, elapsed time.Duration) {
	switch elapsed % (2 * flapTime) {
	case 0:
		isolateVictim(r)
	case flapTime:
		r.heal()
	}
}

// limitBandwidth also slows the victim's responses to clients.
func limitBandwidth(r *trial) { r.victim.limitRate("1mbit") }

func toPort(port string) string { return "meta l4proto { tcp, udp } th dport " + port }

func blockPort(port string) func(*trial) {
	return func(r *trial) { cut(r.victim, toPort(port), r.peers()...) }
}

func addSpare(r *trial) {
	run(r.t, r.kvctl("settings", "set", "repair-after", "15s"))
	spares := r.page.machines[firstNodes:]
	inZone := slices.IndexFunc(spares, func(m machine) bool { return m.zone == r.victim.zone })
	r.addNodes(spares[inZone])
	r.awaitHealth("with the spare node")
}

func checkRepair(r *trial, last status) {
	var short []uint64
	for _, shard := range last.Shards {
		copies := 0
		for _, replica := range shard.Replicas {
			if replica.Node != r.victim.name && replica.State != "" && replica.Last > 0 {
				copies++
			}
		}
		if copies < 3 {
			short = append(short, shard.ID)
		}
	}
	if len(short) > 0 {
		r.t.Errorf("repair: the shards %v have fewer than three replicas without %s", short, r.victim.name)
	}
}

// forgetConnections strikes all nodes, and also their connections with clients.
func forgetConnections(r *trial) {
	for _, n := range r.nodes {
		n.forgetConnections()
	}
}

// changeAddress restarts the victim at another address, and reloads HAProxy. The old address falls
// silent first, so that neither peers nor clients see their connections close.
func changeAddress(r *trial) {
	const newAddress = pageSubnet + "50"
	r.victim.drop("ip daddr " + r.victim.ip)
	harness.Eventually(r.t, "a packet for the old address is dropped", stepTimeout, r.victim.affected)
	r.victim.setAddress(r.localAddresses(newAddress))
	r.victim.kill()
	r.reconfigure(r.victim, newAddress)
	r.start(r.victim)
	r.proxy = r.startHAProxy("-sf", r.proxy.pid)
}

func changeAddressWithoutGossip(r *trial) {
	for _, n := range r.nodes {
		n.drop(toPort(gossipPort))
	}
	changeAddress(r)
}

func checkAddress(r *trial, last status) {
	for _, n := range last.Nodes {
		if n.Name == r.victim.name && n.Address != r.victim.at(dataPort) {
			r.t.Errorf("status: %s has the address %s, want %s", n.Name, n.Address, r.victim.at(dataPort))
		}
	}
}
