package node

import (
	"testing"

	"github.com/ringfort/ringfort/node/config"
)

// Whatever the limit, connections leave half of it, or what a busy store needs.
func TestConnectionsLeaveFilesForTheStore(t *testing.T) {
	for _, files := range []uint64{64, 256, 1024, 4096, 10_000, 1 << 20} {
		l := connectionLimits(files)
		all := uint64(l.MaxClients + l.MaxPeers + l.MaxUnidentified)
		if l.MaxClients < 16 || l.MaxPeers < 8 || l.MaxUnidentified < 8 || all+min(files/2, ownFiles) > files {
			t.Errorf("of %d files %+v", files, l)
		}
	}
	if most := connectionLimits(0); most != connectionLimits(1<<20) {
		t.Errorf("no limit gives %+v; a high limit must give the same", most)
	}
	for files, clients := range map[uint64]int{4096: 1280, 8192: 4096, fewFiles: 4096, 20_000: 5000} {
		if l := connectionLimits(files); l.MaxClients < clients {
			t.Errorf("%d files allow %d clients, want at least %d", files, l.MaxClients, clients)
		}
	}
}

func TestOpenTablesGrowWithTheFileLimit(t *testing.T) {
	for files, want := range map[uint64]int{0: 1024, 1024: 256, 20_000: 1024, 40_000: 13_376, 1 << 20: maxOpenTables} {
		l, tables := connectionLimits(files), openTables(files)
		if all := l.MaxClients + l.MaxPeers + l.MaxUnidentified + tables + int(ownLimit(files)/2); tables != want || files > 0 && all > int(files) {
			t.Errorf("%d files allow %d tables, want %d; the node may open %d files in all", files, tables, want, all)
		}
	}
}

func TestConnectionsSuitTheMemory(t *testing.T) {
	for memory, want := range map[uint64]int{0: maxClientConns, 1 << 30: 2048, 4 << 30: 8192, 1 << 40: maxClientConns} {
		if got := affordableConns(memory); got != want {
			t.Errorf("%d bytes allow %d connections, want %d", memory, got, want)
		}
	}
}

func TestGRPCAndThePortsDivideTheConnections(t *testing.T) {
	const files = 128
	n := &Node{cfg: config.Config{RedisListen: "n1.test:6379"}, deps: Deps{OpenFiles: files}}
	grpc, others := n.connectionBudget()
	if others == 0 || grpc.MaxClients+others != connectionLimits(files).MaxClients {
		t.Fatalf("gRPC gets %d connections and the ports %d", grpc.MaxClients, others)
	}
}
