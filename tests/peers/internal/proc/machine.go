package proc

import (
	"fmt"
	"os"
)

// Ticks are the running totals of all processors' time.
type Ticks struct{ idle, all uint64 }

// MachineTicks reads the totals. Time that waits for a disk counts as idle.
func MachineTicks() (Ticks, error) {
	text, err := os.ReadFile("/proc/stat")
	if err != nil {
		return Ticks{}, err
	}
	var user, nice, system, idle, disk, irq, softIRQ, stolen uint64
	if _, err := fmt.Sscanf(string(text), "cpu %d %d %d %d %d %d %d %d", &user, &nice, &system, &idle, &disk, &irq, &softIRQ, &stolen); err != nil {
		return Ticks{}, fmt.Errorf("read /proc/stat: %w", err)
	}
	return Ticks{idle: idle + disk, all: user + nice + system + idle + disk + irq + softIRQ + stolen}, nil
}

// IdleShareSince returns the share of the processors' time that nothing has used, from 0 to 1.
func (t Ticks) IdleShareSince(before Ticks) float64 {
	return float64(t.idle-before.idle) / float64(max(1, t.all-before.all))
}
