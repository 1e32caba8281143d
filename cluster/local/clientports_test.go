package local

import (
	"net"
	"slices"
	"strings"
	"testing"

	"github.com/ringfort/ringfort/cluster/local/localtest"
)

// clientAddresses returns the HTTP, Redis and Redis Cluster address of each node in turn.
func clientAddresses(t *testing.T, c *Cluster) (addresses []string) {
	t.Helper()
	nodes, err := c.Processes()
	if err != nil {
		t.Fatal(err)
	}
	for _, n := range nodes {
		addresses = append(addresses, n.HTTPAddress, n.RedisAddress, n.RedisClusterAddress)
	}
	return addresses
}

func mustRestart(t *testing.T, c *Cluster, cfg Config) {
	t.Helper()
	if err := c.Restart(testContext(t), cfg); err != nil {
		t.Fatal(err)
	}
}

func TestClientPortsSurviveRestartsWhileFree(t *testing.T) {
	c, cfg := newCluster(t, ""), testConfig(t)
	cfg.Nodes = 2
	mustUp(t, c, cfg)
	before := clientAddresses(t, c)
	if distinct := slices.Compact(slices.Sorted(slices.Values(before))); len(distinct) != 6 || distinct[0] == "" {
		t.Fatalf("addresses: %q", before)
	}
	taken, err := net.Listen("tcp", before[1]) // the stand-ins do not bind them
	if err != nil {
		t.Fatal(err)
	}
	defer taken.Close()
	var notes []string
	mustRestart(t, c, Config{Note: func(s string) { notes = append(notes, s) }})
	for i, address := range clientAddresses(t, c) {
		if moved := address != before[i]; moved != (i == 1) || address == "" {
			t.Errorf("address %d was %q and is %q", i, before[i], address)
		}
	}
	if len(notes) != 1 || !strings.HasPrefix(notes[0], "n1's Redis port") {
		t.Errorf("notes: %q", notes)
	}
}

func TestClientPortsFollowUpgradesAndDowngrades(t *testing.T) {
	c, cfg := newCluster(t, "released"), testConfig(t)
	var notes string
	cfg.Nodes, cfg.Note = 1, func(s string) { notes += s }
	mustUp(t, c, cfg)
	if got := clientAddresses(t, c); strings.Join(got, "") != "" || notes != "" {
		t.Fatalf("an older kvnode has the addresses %q; notes: %s", got, notes)
	}
	t.Setenv(localtest.Env, "upgrading")
	if mustUp(t, c, cfg); !strings.Contains(notes, "without the HTTP and Redis ports: n1") {
		t.Errorf("notes: %s", notes)
	}
	mustRestart(t, c, cfg)
	if got := clientAddresses(t, c); slices.Contains(got, "") {
		t.Errorf("after the upgrade: %q", got)
	}
	if mustUp(t, c, cfg); !strings.HasSuffix(notes, "kvctl cluster upgrade finish") {
		t.Errorf("notes: %s", notes)
	}
	t.Setenv(localtest.Env, "released")
	mustRestart(t, c, Config{NodeFlags: []string{"--fake-version", "old"}})
	if got := clientAddresses(t, c); strings.Join(got, "") != "" {
		t.Errorf("after the downgrade: %q", got)
	}
}

func TestTheSentinelPortNeedsItsFlagAndThePlainPort(t *testing.T) {
	for _, c := range []struct {
		hasFlag     bool
		flags, want string
	}{
		{true, "", "127.0.0.1:7901"},
		{false, "", ""},
		{true, "--redis-listen off", ""},
		{true, "--redis-sentinel-listen off", ""},
	} {
		n := &nodeState{Name: "n1"}
		p := newPorts(0, []*nodeState{n})
		p.probe = func(int, bool) bool { return true }
		p.clientPorts = clientPortChoice{supported: true, sentinel: c.hasFlag, nodeFlags: strings.Fields(c.flags)}
		if err := p.assign(n, t.Logf); err != nil || n.RedisSentinel != c.want {
			t.Errorf("%+v: got %q, %v", c, n.RedisSentinel, err)
		}
	}
}

func TestClientPortsOfTheDefaultCluster(t *testing.T) {
	for flags, want := range map[string]string{
		"":                                 "127.0.0.1:7601 127.0.0.1:7701 127.0.0.1:7801",
		"--redis-listen off":               "127.0.0.1:7601  127.0.0.1:7801",
		"--http-listen=127.0.0.1:0":        " 127.0.0.1:7701 127.0.0.1:7801",
		"-http-listen off -http-listen :9": ":9 127.0.0.1:7701 127.0.0.1:7801",
	} {
		n := &nodeState{Name: "n1", HTTP: "0.0.0.0:80"} // from earlier node flags
		p := newPorts(0, []*nodeState{n})
		p.probe = func(int, bool) bool { return true }
		p.clientPorts = clientPortChoice{supported: true, nodeFlags: strings.Fields(flags)}
		if err := p.assign(n, t.Logf); err != nil {
			t.Fatal(err)
		}
		if got := n.HTTP + " " + n.Redis + " " + n.RedisCluster; got != want {
			t.Errorf("flags %q: got %q, want %q", flags, got, want)
		}
	}
}
