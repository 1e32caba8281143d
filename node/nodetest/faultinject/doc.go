// Package faultinject breaks a real node process from inside, for tests: its
// connections, its disk, its clock, its log output. It needs no root, no iptables and
// no FUSE. kvnode --fault-injection puts it between the machine and the node; without
// that flag nothing of it is in the path. Package internal/testing/faults is the contract of
// its HTTP interface, and explains the faults.
//
// It does not check what the node makes of its faults, and it cannot break what does
// not pass through node.Deps: the kernel tells a peer at once when this process dies,
// hold or no hold.
//
// # Goroutines and locks
//
// Three goroutines carry the bytes of each connection and one waits for them; Close
// ends and waits for all. Injector.mu is taken before those of links and link; nothing
// waits while it holds one.
package faultinject
