package sentinel

import (
	"context"
	"time"
)

// This file moves clients between a primary and its standby (SE4).

// dismissAfter is how many checks in a row must find that the cluster is no longer the primary before a node
// closes its connections. By then its peers have stopped sending clients to it.
const dismissAfter = 2

// Purpose says whether a primary may call the clients of another site.
type Purpose int

// The purposes of a primary.
const (
	Unknown    Purpose = iota // the nodes that know have not answered
	Production                // it was really promoted, or was never a standby
	Rehearsal                 // it is a copy, and the real primary still serves
)

// site is what a node still has to tell its clients about the role of its cluster.
type site struct {
	dismissIn int  // checks until the connections are closed; 0 if they have been, or were never served
	announce  bool // clients may be using another site
}

// Subscribed notes that a client waits for announcements. ioredis subscribes without asking for a master.
func (m *Monitor) Subscribed() {
	if !m.primary() {
		m.expectPromotion(DefaultName)
	}
}

// expectPromotion has the master of a name announced when the cluster becomes the primary.
func (m *Monitor) expectPromotion(name string) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.names.add(name)
	m.site.announce = true
	m.expect.Do(func() { close(m.expected) })
}

// awaitActivation returns when the monitor is active or ctx has ended. The clients of a standby do not
// activate it before the promotion, because a standby has no masters to announce.
// Nor do they activate it in a rehearsal, whose nodes would announce new masters when they are stopped.
func (m *Monitor) awaitActivation(ctx context.Context) {
	select {
	case <-m.expected:
	case <-m.active:
		return
	case <-ctx.Done():
		return
	}
	for {
		var retry <-chan time.Time
		switch m.purpose(ctx) {
		case Production:
			m.activate.Do(func() { close(m.active) })
			return
		case Unknown:
			retry = time.After(checkInterval)
		case Rehearsal: // it is never promoted again
		}
		select {
		case <-retry:
		case <-m.active:
			return
		case <-ctx.Done():
			return
		}
	}
}

func (m *Monitor) purpose(ctx context.Context) Purpose {
	if !m.primary() {
		return Unknown
	}
	return m.opts.Purpose(ctx)
}

// followRole runs after each check. It polls the role, which can change without a new shard map.
func (m *Monitor) followRole() {
	m.mu.Lock()
	defer m.mu.Unlock()
	switch {
	case m.clients == nil:
	case m.primary():
		m.site.dismissIn = dismissAfter
	default:
		m.site.announce = true
		if m.site.dismissIn == 1 {
			m.clients.DisconnectAll("the cluster is no longer the primary")
		}
		m.site.dismissIn = max(m.site.dismissIn-1, 0)
	}
}

// announceSite announces every master once after a promotion. The sites do not know each other's
// addresses, so a master stands in for its predecessor.
func (m *Monitor) announceSite(ctx context.Context) {
	m.mu.Lock()
	idle := !m.site.announce || m.clients == nil || m.failures > 0 || len(m.masters.entries()) < groups
	m.mu.Unlock()
	if idle {
		return
	}
	purpose := m.purpose(ctx)
	m.mu.Lock()
	defer m.mu.Unlock()
	m.site.announce = purpose == Unknown
	if purpose != Production {
		return
	}
	for group, master := range m.masters {
		m.announceLocked(group, master.Address, master.Address)
	}
}
