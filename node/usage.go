package node

import (
	"runtime"
	"sync"
	"time"

	adminv1 "github.com/ringfort/ringfort/api/admin/v1"
)

// usage returns what the process uses, or nil while the node is starting.
func (n *Node) usage() *adminv1.NodeUsage {
	if !n.hasStarted() {
		return nil
	}
	u := &adminv1.NodeUsage{Connections: uint32(n.servers.mux.OpenClients()), Watches: uint32(n.kv.OpenWatches())}
	for _, port := range n.ports.connections() {
		u.Connections += uint32(port.Open)
	}
	if n.deps.Usage != nil {
		cpu, memory := n.deps.Usage()
		u.CpuCores, u.CpuLimit = n.cpu.observe(cpu, n.deps.Clock.Mono()-n.startedAt), uint32(runtime.GOMAXPROCS(0))
		u.MemoryBytes, u.MemoryLimitBytes = memory, n.deps.Memory
	}
	return u
}

// cpuMeter turns readings of the CPU time into a rate. It needs no timer, because the controller asks
// every node for its status every few seconds.
type cpuMeter struct {
	mu           sync.Mutex
	used, uptime time.Duration
	cores        float64
}

// observe returns how many cores were busy in the latest period of at least a second.
func (m *cpuMeter) observe(used, uptime time.Duration) float64 {
	m.mu.Lock()
	defer m.mu.Unlock()
	if elapsed := uptime - m.uptime; elapsed >= time.Second && used >= m.used {
		m.cores, m.used, m.uptime = float64(used-m.used)/float64(elapsed), used, uptime
	}
	return m.cores
}
