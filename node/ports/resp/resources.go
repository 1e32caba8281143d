package resp

import (
	"fmt"
	"io"
	"runtime/metrics"
	"sync/atomic"

	"github.com/ringfort/ringfort/internal/platform"
)

// This file has what INFO says about the resources of the node. A field that is not measured is left out.

func (s *Server) memoryStats(policy string) string {
	used, peak := heapBytes()
	text := sizeLines("used_memory", used) + sizeLines("used_memory_rss", platform.ResidentMemory()) + sizeLines("used_memory_peak", peak)
	if s.opts.SystemMemory > 0 {
		text += sizeLines("total_system_memory", s.opts.SystemMemory)
	}
	return text + sizeLines("maxmemory", 0) + lines("maxmemory_policy", policy,
		"mem_clients_normal", s.opts.Executor.Memory().InUse(), "number_of_cached_scripts", s.scripts.Cached())
}

// heapBytes returns the size of the heap's objects, and the largest size that the heap has had. The
// runtime keeps the addresses of the memory that it releases, so that is the sum of all classes.
func heapBytes() (used, peak uint64) {
	var classes []metrics.Sample
	for _, class := range []string{"objects", "unused", "free", "released", "stacks"} {
		classes = append(classes, metrics.Sample{Name: "/memory/classes/heap/" + class + ":bytes"})
	}
	metrics.Read(classes)
	for _, class := range classes {
		peak += class.Value.Uint64()
	}
	return classes[0].Value.Uint64(), peak
}

func sizeLines(name string, bytes uint64) string {
	return lines(name, bytes, name+"_human", fmt.Sprintf("%.2fM", float64(bytes)/(1<<20)))
}

func cpuStats() string {
	user, system := platform.CPUTimes()
	return lines("used_cpu_sys", fmt.Sprintf("%.6f", system.Seconds()), "used_cpu_user", fmt.Sprintf("%.6f", user.Seconds()))
}

// traffic counts the bytes of requests and replies, without the overhead of TLS.
type traffic struct{ received, sent atomic.Int64 }

type countingReader struct {
	io.Reader
	bytes *atomic.Int64
}

func (r countingReader) Read(p []byte) (int, error) {
	n, err := r.Reader.Read(p)
	r.bytes.Add(int64(n))
	return n, err
}
