package local

import (
	"net"
	"slices"
	"strings"
	"testing"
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

func TestTheSentinelPortNeedsThePlainPort(t *testing.T) {
	for _, c := range []struct {
		flags, want string
	}{
		{"", "127.0.0.1:7901"},
		{"--redis-listen off", ""},
		{"--redis-sentinel-listen off", ""},
	} {
		n := &nodeState{Name: "n1"}
		p := newPorts(0, []*nodeState{n})
		p.probe = func(int, bool) bool { return true }
		p.nodeFlags = strings.Fields(c.flags)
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
		p.nodeFlags = strings.Fields(flags)
		if err := p.assign(n, t.Logf); err != nil {
			t.Fatal(err)
		}
		if got := n.HTTP + " " + n.Redis + " " + n.RedisCluster; got != want {
			t.Errorf("flags %q: got %q, want %q", flags, got, want)
		}
	}
}
