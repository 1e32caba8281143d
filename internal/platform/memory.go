package platform

import (
	"fmt"
	"os"
	"runtime/metrics"
)

// ResidentMemory returns the bytes of this process that are in RAM. On a system without /proc, it
// returns the memory that the Go runtime holds.
func ResidentMemory() uint64 {
	if f, err := os.Open("/proc/self/statm"); err == nil {
		defer f.Close()
		var size, resident uint64
		if _, err := fmt.Fscan(f, &size, &resident); err == nil {
			return resident * uint64(os.Getpagesize())
		}
	}
	samples := []metrics.Sample{{Name: "/memory/classes/total:bytes"}, {Name: "/memory/classes/heap/released:bytes"}}
	metrics.Read(samples)
	return samples[0].Value.Uint64() - samples[1].Value.Uint64()
}
