package electiontimer

import (
	"errors"
	"reflect"
	"sync/atomic"
	"time"

	"github.com/hashicorp/raft"
)

// Timers are the three timeouts of a Raft group.
type Timers struct {
	// Heartbeat is how long a follower waits for its leader. A leader spaces its heartbeats by it.
	Heartbeat time.Duration
	// Election is how long a candidate waits for votes.
	Election time.Duration
	// Lease is how long a leader waits for a quorum before it steps down. No read depends on it.
	Lease time.Duration
}

// Timers returns the timers of a group whose elections may take as long as voting.
func (t Timing) Timers(leads bool, voting time.Duration) Timers {
	timers := Timers{Heartbeat: t.Wait, Election: max(t.Wait, voting), Lease: t.Wait}
	if leads {
		timers.Heartbeat = t.Pace
	}
	return timers
}

// Apply gives a running group these timers. Nobody else may reload its configuration meanwhile.
func (t Timers) Apply(r *raft.Raft) error {
	stored := configOf(r)
	config, ok := stored.Load().(raft.Config)
	if !ok {
		return errors.New("this version of hashicorp/raft stores its configuration differently")
	}
	config.LeaderLeaseTimeout = t.Lease
	if t.Heartbeat < t.Lease { // a leader in a transition, which ReloadConfig would reject
		config.HeartbeatTimeout, config.ElectionTimeout = t.Heartbeat, t.Election
		stored.Store(config)
		return nil
	}
	stored.Store(config)
	reloadable := r.ReloadableConfig()
	reloadable.HeartbeatTimeout, reloadable.ElectionTimeout = t.Heartbeat, t.Election
	return r.ReloadConfig(reloadable) // this also shortens the timer that a follower has running
}

// CheckNow makes a follower compare its leader's silence with the timeout at once, as Raft does whenever
// the timeout is shortened. Nobody else may reload its configuration meanwhile.
func CheckNow(r *raft.Raft) error {
	current := r.ReloadableConfig()
	longer := current
	longer.HeartbeatTimeout++
	longer.ElectionTimeout++
	if err := r.ReloadConfig(longer); err != nil {
		return err
	}
	return r.ReloadConfig(current)
}

// configOf returns the private field that ReloadConfig writes, or an empty value if there is none.
// The library reads the lease from it at every check, but version 1.7.3 has no way to reload the lease.
func configOf(r *raft.Raft) *atomic.Value {
	field := reflect.ValueOf(r).Elem().FieldByName("conf")
	if !field.IsValid() || field.Type() != reflect.TypeFor[atomic.Value]() {
		return new(atomic.Value)
	}
	return (*atomic.Value)(field.Addr().UnsafePointer())
}
