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
// has a reason for doubt, so a healthy mirror costs nothing extra.
type monitor struct {
	follower *follower
	timeout  time.Duration
	doubt    chan struct{}
	lastLate time.Time // when a late change last raised a doubt; belongs to the caller of note

	mu      sync.Mutex
	stalled stalls
	notices int // counts Stalled and Resumed
}

func newMonitor(f *follower, listingTime time.Duration) *monitor {
	m := &monitor{follower: f, timeout: max(minCatchUp, 2*listingTime), doubt: make(chan struct{}, 1), stalled: make(stalls)}
	if f.state.err != nil {
		wake.Up(m.doubt)
	}
	return m
}

// note takes each notification of the watch.
func (m *monitor) note(ch *client.Changes) {
	switch ch.Kind {
	case client.ChangeSet:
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
		select {
		case <-m.doubt:
		case <-ctx.Done():
			return ctx.Err()
		}
		for began := time.Now(); ; {
			err := m.check(ctx)
			if err == nil {
				break
			}
			if time.Since(began) >= m.timeout {
				return err
			}
		}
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
	err := m.follower.barrier.Wait(limited)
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
