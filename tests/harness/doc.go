// Package harness runs the programs of this module as processes, for tests that need real ones.
//
//	func TestMain(m *testing.M) { os.Exit(harness.Main(m)) }
//
//	func TestSomething(t *testing.T) {
//		c := harness.New(t, t.TempDir(), local.Config{FirstPort: 26301})
//		c.Must(0, "put", "key", "value")
//	}
//
// New starts a cluster with package cluster/local. Such nodes outlive their starter, and nobody
// waits for them. Suites that break disks need the opposite, and use Supervise: its nodes are
// children that report their exit codes and die with the test process. An Operator runs kvctl and
// opens clients for both kinds. Each suite has its own range of ports.
package harness
