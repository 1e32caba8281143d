// Package clients runs unmodified Redis clients and libraries against real Ringfort processes.
//
// Each library gets a cluster of its own and works on it in both modes at once: as a cluster client
// on the cluster ports, and as a plain client on the first node. Meanwhile, the test splits the shard
// of the library's keys, moves its leader away from the first node and kills that leader.
//
// The work consists of rounds whose results are checked. A wrong result fails the test at any time.
// So does an error before the kill, since clients must not notice splits and transfers. After the
// kill, errors are logged, and the library must return to complete rounds without being restarted.
//
// The tests of Sentinel clients, and those with one shard, kill the only node that the client was told of.
//
// All checks are in Go, except those of the sessions. JavaScript and Python libraries run in the
// programs of ../drivers. The tests whose names start with TestGo need nothing but Go.
package clients
