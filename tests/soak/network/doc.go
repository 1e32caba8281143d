// Package network tests real kvnode processes on a network that drops real packets.
//
// Each node has mutual TLS, a zone and a network namespace, which is connected to its cluster's
// bridge. The test runs itself again in new network, mount and PID namespaces, which hold the
// bridges, HAProxy and the clients. No packet can leave them. The namespaces have no names, so several
// runs can share a machine, and the kernel removes all processes and devices when a run ends.
//
// # Set-up
//
// Every cluster is set up by the shell commands of docs/operate/zones.md, so a wrong page fails the
// suite. The test takes the blocks that follow a comment <!-- step: NAME -->, and the machines from the
// page's tables. It substitutes its own subnet, and gives each machine a directory for /etc and /var.
// Shell functions stand in for sudo, chown, scp, apt and systemctl, so the Debian package, the account
// ringfort and systemd are not tested here. The fault "zone" also follows the page's remaining steps,
// and compares the output that the page shows. The fault "partial" compares that of network.md.
//
// # Proxies
//
// TestProxies puts the manual's configurations of nginx and HAProxy in front of a cluster. Both must spread
// one client's requests over all nodes, and must fail none while a node is cut off.
//
// # Faults
//
// TestFaults, which make fault-network runs, gives each fault a new cluster. The Go client calls the
// nodes directly, and HTTP and Redis clients go through HAProxy with deploy/haproxy.cfg. Most calls
// have a deadline of 2 s. A fault lasts 45 s, and the test demands that:
//
//   - the fault has affected packets, and the history passes the checkers;
//   - after the first 30 s, no call fails, and every status names the node;
//   - an expected alert fires, and no alert fires before the fault;
//   - the cluster is healthy afterwards, without warnings about links, and all nodes serve.
//
// A fault that the cluster can overcome, such as a new address, needs no alert. It must be counted as
// a failure of a link, and the cluster must be healthy again while the fault lasts.
//
// A stall is the time from a client's call until that client's next result, across any failed calls.
//
// ONLY='mtu|loss' selects faults by name, and KEEP=DIR keeps their logs, histories and metrics:
//
//   - isolated, partial: a node is cut off from both of its peers, or only from the leader of the system
//     shard.
//   - zone: both nodes of a zone lose their network, in a cluster of six that has followed all of
//     docs/operate/zones.md.
//   - one-way, loss: a node loses all packets from its peers, or 20 % of them.
//   - flapping: a node is isolated for 4 s out of every 8 s.
//   - mtu: the MTU is 9,000 bytes, values have 6,000, and a node loses its peers' packets of over 4,000.
//   - mtu-forwarded: the same, but HTTP and Redis requests arrive only at the other nodes.
//   - mtu-tunnel: the same as mtu, but values have 10,000 bytes, and only packets of over 8,950 are lost.
//   - bandwidth: a node can send only 1 Mbit/s, and values have 6,000 bytes.
//   - data-port: the gRPC port is blocked between a node and its peers. A spare node must get its replicas.
//   - inbound-port: its peers cannot connect to a node, but its own connections work.
//   - gossip, udp: the gossip port is blocked between a node and its peers, entirely or only for UDP.
//   - forgotten: all nodes drop the packets of their existing connections, and accept new connections.
//   - address, address-no-gossip: a node restarts at a new address, with gossip open or blocked on all
//     nodes.
//
// # Alerts
//
// Alert rules wait for minutes. promtool therefore gets the scraped samples, followed by six minutes
// that repeat the last 15 s: gauges repeat their values, and counters their increments. A gauge that
// flickers in those 15 s fires no alert, but the test misses one that would clear later. The samples
// from before the fault are extended in the same way.
//
// # Stability
//
// TestStability, which make network-stability runs, puts two builds at once under conditions that
// are hard on all nodes alike. The new build may have no more elections or failed calls than the old
// one, and may mark no node as slow. The conditions are saturating "load", 1 % "loss" on all links, a
// "delay" of 50 ms per round trip, and four "busy" loops. ONLY=loss DURATION=1m selects a shorter run.
package network
