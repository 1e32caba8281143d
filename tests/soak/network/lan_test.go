//go:build linux

package network

import (
	"cmp"
	"fmt"
	"os"
	"os/exec"
	"regexp"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"
	"time"
)

// wiring describes the links of a network. The zero value is plain Ethernet.
type wiring struct {
	mtu       int
	roundTrip time.Duration // between two hosts
}

// lan is a bridge with a subnet of its own.
type lan struct {
	wiring
	t      *testing.T
	bridge string
	prefix string // of all addresses
}

// balancerHost is the number of the bridge's own address, which HAProxy and the clients use.
const balancerHost = 100

var lans atomic.Int32

func newLAN(t *testing.T, w wiring) *lan {
	id := lans.Add(1)
	l := &lan{wiring: w, t: t, bridge: fmt.Sprint("br", id), prefix: fmt.Sprintf("10.%d.%d.", id/256, id%256)}
	run(t, exec.Command("ip", "-batch", "-"),
		"link set lo up",
		// Without a fixed address, a bridge changes its own when it gets another port.
		"link add "+l.bridge+" address 02:00:00:00:00:01 type bridge",
		"address add "+l.address(balancerHost)+"/24 dev "+l.bridge,
		l.linkUp(l.bridge))
	return l
}

func (l *lan) address(number int) string { return fmt.Sprint(l.prefix, number) }

// linkUp also turns off segmentation offload, with which a filter would see many packets as one.
func (l *lan) linkUp(device string) string {
	return fmt.Sprintf("link set %s up mtu %d gso_max_segs 1", device, cmp.Or(l.mtu, 1500))
}

// host is a network namespace whose device eth0 is connected to the bridge.
type host struct {
	t      *testing.T
	holder process // keeps the namespace alive
	ip     string
}

func (l *lan) addHost(ip string) *host {
	number := strings.TrimPrefix(ip, l.prefix)
	holder := exec.Command("sleep", "infinity")
	holder.SysProcAttr = &syscall.SysProcAttr{Cloneflags: syscall.CLONE_NEWNET}
	h := &host{t: l.t, holder: spawn(l.t, os.DevNull, holder)}
	outer := fmt.Sprint(l.bridge, "port", number)
	inner := fmt.Sprint(l.bridge, "host", number)
	if l.roundTrip > 0 {
		addDelayedPair(l.t, outer, inner, l.roundTrip/4) // A round trip crosses two links twice.
	} else {
		run(l.t, exec.Command("ip", "link", "add", outer, "type", "veth", "peer", "name", inner))
	}
	run(l.t, exec.Command("ip", "-batch", "-"), l.linkUp(outer)+" master "+l.bridge, "link set "+inner+" netns "+h.holder.pid)
	run(l.t, h.command("ip", "-batch", "-"), "link set lo up", "link set "+inner+" name eth0", l.linkUp("eth0"))
	h.setAddress(ip)
	h.nft("add table ip faults",
		"add counter ip faults dropped",
		"add chain ip faults input { type filter hook input priority 0; }",
		"add chain ip faults output { type filter hook output priority 0; }")
	return h
}

func (h *host) command(args ...string) *exec.Cmd {
	return exec.Command("nsenter", append([]string{"--net", "--target", h.holder.pid}, args...)...)
}

func (h *host) setAddress(ip string) {
	run(h.t, h.command("ip", "-batch", "-"), "address flush dev eth0", "address add "+ip+"/24 dev eth0")
	h.ip = ip
}

func (h *host) nft(lines ...string) string { return run(h.t, h.command("nft", "-f", "-"), lines...) }

// drop discards the arriving packets that match. A rule on the sender would give its program an error.
func (h *host) drop(match string) { h.nft(dropRule(match)) }

func dropRule(match string) string {
	return "add rule ip faults input iifname eth0 " + match + " counter name dropped drop"
}

func randomly(percent int) string { return fmt.Sprintf("numgen random mod 100 < %d", percent) }

// forgetConnections drops the packets of all TCP connections whose opening it has not seen.
func (h *host) forgetConnections() {
	const admit = " tcp flags & (syn | ack) == syn ct mark set 1"
	h.nft("add rule ip faults input"+admit, "add rule ip faults output"+admit, dropRule("ip protocol tcp ct mark 0"))
}

// limitRate limits what the host sends.
func (h *host) limitRate(rate string) {
	run(h.t, h.command("tc", "-batch", "-"), "qdisc add dev eth0 root tbf burst 4kb latency 400ms rate "+rate)
}

// heal removes all filters and limits.
func (h *host) heal() {
	h.nft("flush table ip faults")
	run(h.t, h.command("tc", "-batch", "-"), "qdisc replace dev eth0 root pfifo")
}

var affectedPackets = regexp.MustCompile(`(packets|overlimits) [1-9]`)

// affected reports whether a fault has dropped or delayed a packet.
func (h *host) affected() bool {
	dropped := run(h.t, h.command("nft", "list", "counter", "ip", "faults", "dropped"))
	delayed := run(h.t, h.command("tc", "-s", "qdisc", "show", "dev", "eth0"))
	return affectedPackets.MatchString(dropped + delayed)
}
