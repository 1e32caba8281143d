// Package delaynet runs a program in a Linux network namespace whose loopback traffic is delayed.
//
// All packets for 127.0.0.0/8 are routed into a TUN device, and written back to it after half a round
// trip. Every connection of every process is therefore delayed alike, and no server has to advertise
// the address of a proxy. The kernel's netem does the same, but many virtual machines lack it.
// The delay can be limited to some [Ports], such as those on which servers talk to each other.
package delaynet
