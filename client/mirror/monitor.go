package mirror

import (
	"context"
	"fmt"
	"sync"
	"time"

	"github.com/ringfort/ringfort/client"
	"github.com/ringfort/ringfort/internal/clienthooks"
	"github.com/ringfort/ringfort/internal/wake"
	"github.com/ringfort/ringfort/shardmap"
)

const (
	// maxLag is how long a mirror may need to reach the present and still count as current.
	maxLag = 3 * time.Second
	// minCatchUp is the least time that a mirror tries to catch up before it lists the keys again. An
	// outage, in which a listing would not help, is reported sooner.
	minCatchUp = 9 * time.Second
)

// monitor decides whether the copy is current while one watch runs. It asks the cluster only when it
// has a reason for doubt or a draft to confirm, so an idle mirror costs nothing extra.
type monitor struct {
	follower *follower
	timeout  time.Duration
	doubt    chan struct{}
	arrived  chan struct{} // a change has been held back
	lastLate time.Time     // when a late change last raised a doubt; belongs to the caller of note
	held     time.Duration // how long writers have waited since the last rest; belongs to run

	mu      sync.Mutex
	stalled stalls
	notices int // counts Stalled and Resumed
}

func newMonitor(f *follower, listingTime time.Duration) *monitor {
	m := &monitor{
		follower: f, timeout: max(minCatchUp, 2*listingTime), stalled: make(stalls),
		doubt: make(chan struct{}, 1), arrived: make(chan struct{}, 1),
	}
	if f.state.err != nil {
		wake.Up(m.doubt)
	}
	return m
}

// note takes each notification of the watch.
func (m *monitor) note(ch *client.Changes) {
	switch ch.Kind {
	case client.ChangeSet:
		if m.follower.needsCheck(ch) {
			wake.Up(m.arrived)
		}
		if clienthooks.LooksLate(m.follower.client, ch.Version) && time.Since(m.lastLate) >= maxLag {
			m.lastLate = time.Now()
			wake.Up(m.doubt)
		}
	case client.Stalled, client.Resumed:
		m.mu.Lock()
		defer m.mu.Unlock()
		m.notices++
		err := m.stalled.note(ch)
		if err == nil {
			err = ErrBehind // WH9: the changes from the outage are still to come
			wake.Up(m.doubt)
		}
		m.follower.setErr(err)
	}
}

// run returns when ctx ends, or with the reason why the keys must be listed again.
func (m *monitor) run(ctx context.Context) error {
	for {
		heldBack := false
		select {
		case <-m.doubt:
		case <-m.arrived:
			if _, heldBack = m.follower.currentDraft(); !heldBack {
				continue
			}
		case <-ctx.Done():
			return ctx.Err()
		}
		began := time.Now()
		for err := m.check(ctx); err != nil; err = m.check(ctx) {
			if time.Since(began) >= m.timeout {
				return err
			}
		}
		if heldBack && m.follower.inOneShard(ctx) {
			return errMerged
		}
		m.rest(ctx, time.Since(began))
	}
}

// check publishes whether the copy reaches the present in time, and returns an error if not. A stall
// voids the result, and its end raises a new doubt.
func (m *monitor) check(ctx context.Context) error {
	m.mu.Lock()
	before := m.notices
	m.mu.Unlock()
	limited, cancel := context.WithTimeout(ctx, maxLag)
	defer cancel()
	err := m.catchUp(limited)
	if err != nil {
		err = fmt.Errorf("%w: %v", ErrBehind, err)
		<-limited.Done() // a refusal is not retried at once
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	if ctx.Err() != nil || len(m.stalled) > 0 || m.notices != before {
		return nil
	}
	m.follower.setErr(err)
	return err
}

// stalls has the cause for each slot that the watch cannot reach.
type stalls map[shardmap.Slot]error

// note records a Stalled or Resumed notification, and returns the cause of a stall that remains.
func (s stalls) note(ch *client.Changes) error {
	for slot := ch.Slots().From; slot < ch.Slots().To; slot++ {
		if ch.Kind == client.Stalled {
			s[slot] = ch.Err
		} else {
			delete(s, slot)
		}
	}
	for _, err := range s {
		return err
	}
	return nil
}
