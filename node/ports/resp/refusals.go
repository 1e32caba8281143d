package resp

import (
	"fmt"
	"strings"
	"sync"
	"time"
)

// A library repeats a command that is too large, and may hide the error. The status warns while a node has
// refused repeatedRefusals commands within refusalWindow.
const (
	repeatedRefusals = 3
	refusalWindow    = 10 * time.Minute
)

// SizeRefusals remembers the latest commands that were too large. It leaves out their replies, which can have
// keys and data that the readers of the status must not see.
type SizeRefusals struct {
	mu      sync.Mutex
	times   [repeatedRefusals]time.Time // the oldest first
	command string
}

// note takes the command, or nil if the request was too large to be parsed.
func (r *SizeRefusals) note(e *entry) {
	r.mu.Lock()
	defer r.mu.Unlock()
	copy(r.times[:], r.times[1:])
	r.times[repeatedRefusals-1], r.command = time.Now(), "an oversized request"
	if e != nil {
		r.command = strings.ToUpper(e.Name)
	}
}

// Repeated describes the latest command that was too large, or is empty unless that keeps happening.
func (r *SizeRefusals) Repeated() string {
	r.mu.Lock()
	defer r.mu.Unlock()
	if time.Since(r.times[0]) > refusalWindow {
		return ""
	}
	return fmt.Sprintf("%s at %s", r.command, r.times[repeatedRefusals-1].UTC().Format(time.RFC3339))
}
