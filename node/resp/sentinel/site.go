package sentinel

import (
	"context"
	"time"
)

// This file moves clients between a primary and its standby (SN4).

// dismissAfter is how many checks in a row must find that the cluster is no longer the primary before a node
// closes its connections. By then its peers have stopped sending clients to it.
const dismissAfter = 2

// site is what a node still has to tell its clients about the role of its cluster.
type site struct {
	dismissIn int  // checks until the connections are closed; 0 if they have been, or were never served
	announce  bool // clients may be using another site
}

// Subscribed notes that a client waits for announcements. ioredis subscribes without asking for a master.
func (m *Monitor) Subscribed() {
	if !m.opts.Primary() {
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
// activate it before the promotion, because peers of 0.7.0 would then announce the standby's masters.
func (m *Monitor) awaitActivation(ctx context.Context) {
	select {
	case <-m.expected:
	case <-m.active:
		return
	case <-ctx.Done():
		return
	}
	for !m.opts.Primary() {
		select {
		case <-time.After(checkInterval):
		case <-m.active:
			return
		case <-ctx.Done():
			return
		}
	}
	m.activate.Do(func() { close(m.active) })
}

// followRole runs after each check. It polls the role, which can change without a new shard map.
func (m *Monitor) followRole() {
	m.mu.Lock()
	defer m.mu.Unlock()
	switch {
	case m.clients == nil:
	case m.opts.Primary():
		m.site.dismissIn = dismissAfter
		m.announceSiteLocked()
	default:
		m.site.announce = true
		if m.site.dismissIn == 1 {
			m.clients.DisconnectAll("the cluster is no longer the primary")
		}
		m.site.dismissIn = max(m.site.dismissIn-1, 0)
	}
}

// announceSiteLocked announces every master once after a promotion. The sites do not know each other's
// addresses, so a master stands in for its predecessor.
func (m *Monitor) announceSiteLocked() {
	if !m.site.announce || m.failures > 0 || len(m.masters.entries()) < groups {
		return
	}
	m.site.announce = false
	for group, master := range m.masters {
		m.announceLocked(group, master.Address, master.Address)
	}
}
