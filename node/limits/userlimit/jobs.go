package userlimit

import "context"

// This file charges the work that a node does for a user's job, without a connection.

// User returns the usage of a user, who need not be connected.
func (r *Registry) User(name string) *User {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.userLocked(name)
}

// TakeSpare waits briefly for credit, charges some of n requests and returns their number. Like Pace, it
// leaves half of the burst to the user's own requests, but these cannot starve it.
func (u *User) TakeSpare(ctx context.Context, n int, cost func(i int) Cost) (taken int) {
	if n == 0 {
		return 0
	}
	l := u.limits.Load()
	_, debt := l.largestDebt(u.now(l))
	if wait := min(debt+burst*3/4, maxStreamDelay); wait > 0 {
		u.registry.sleep(ctx, wait)
	}
	for most := maxStreamDebt; taken < n; taken, most = taken+1, -burst/2 {
		if _, debt := l.largestDebt(u.now(l)); debt > most {
			break
		}
		u.Charge(cost(taken))
	}
	return taken
}
