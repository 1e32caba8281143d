package differential

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync"
	"time"
)

// historyLength is how many earlier commands a failure shows.
const historyLength = 10

// mode is a way to send a command.
type mode struct {
	protocol  int
	pipelined bool
}

type success struct {
	name string
	mode mode
}

type event struct {
	command command
	reply   reply
}

// record is what the sessions of a run have seen so far. It is safe for concurrent use.
type record struct {
	mu        sync.Mutex
	commands  int
	errors    int
	skew      time.Duration
	succeeded map[success]bool
	tolerated map[string]int           // by the name of the rule
	recent    map[string]map[int]event // the latest commands that named each key, by their number
}

func newRecord() *record {
	return &record{succeeded: map[success]bool{}, tolerated: map[string]int{}, recent: map[string]map[int]event{}}
}

// keys returns the arguments that look like keys of a session.
func (c command) keys() []string {
	return slices.DeleteFunc(slices.Clone(c.args), func(arg string) bool { return !strings.HasPrefix(arg, "@") })
}

func (r *record) add(c command, got reply, m mode) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.commands++
	if got.isError() {
		r.errors++
	} else if got.raw != queued {
		r.succeeded[success{strings.ToUpper(c.args[0]), m}] = true
	}
	if c.rule == keyCount { // a history for each of its keys would take gigabytes in a long run
		return
	}
	for _, key := range c.keys() {
		if r.recent[key] == nil {
			r.recent[key] = map[int]event{}
		}
		events := r.recent[key]
		if events[r.commands] = (event{c, got}); len(events) > historyLength {
			delete(events, slices.Min(slices.Collect(maps.Keys(events))))
		}
	}
}

// history returns the latest commands that share a key with the given ones, and their replies.
func (r *record) history(commands []command) string {
	r.mu.Lock()
	defer r.mu.Unlock()
	events := map[int]event{}
	for _, c := range commands {
		for _, key := range c.keys() {
			maps.Copy(events, r.recent[key])
		}
	}
	numbers := slices.Sorted(maps.Keys(events))
	var text strings.Builder
	for _, n := range numbers[max(0, len(numbers)-historyLength):] {
		fmt.Fprintf(&text, "  %v -> %s\n", events[n].command, abbreviate(events[n].reply.raw, 80))
	}
	return text.String()
}

func (r *record) noteRule(applied *rule) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.tolerated[applied.name]++
}

func (r *record) noteSkew(d time.Duration) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.skew = max(r.skew, d)
}

func (r *record) longestSkew() time.Duration {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.skew
}
