package userlimit

import "time"

// This file charges the costs that are known only after a request has run (UL7).

// scriptTimePerRequest is far more than a plain request takes, so an ordinary script counts only once.
const scriptTimePerRequest = time.Millisecond

// ChargeScript charges the time for which a script has run, without its waits.
func (u *User) ChargeScript(ran time.Duration) {
	u.Charge(Cost{Requests: int(ran / scriptTimePerRequest)})
}

// ChargeRewritten charges stored bytes that a shard has written again for a request. A debt does not stop
// renewals, so they use up their allowance too, but not for longer than that debt lasts.
func (u *User) ChargeRewritten(bytes int, kind Renewal) {
	if u == nil || bytes == 0 {
		return
	}
	u.Charge(Cost{Bytes: bytes})
	l := u.limits.Load()
	now := u.now(l)
	if debt := l.bytes.Debt(now); debt > 0 && kind != NoRenewal {
		l.renewals[kind].Take(float64(bytes/renewalBytes), now, debt)
	}
}

// Debt returns for how long the rate limits refuse the user's requests.
func (u *User) Debt() time.Duration {
	if u == nil {
		return 0
	}
	l := u.limits.Load()
	_, debt := l.largestDebt(u.now(l))
	return max(debt, 0)
}

// Recheck is for a request that was admitted with others and has not run yet. It refuses the request if
// the debt has since grown from the given one by more than a burst.
func (u *User) Recheck(admittedAt time.Duration) *Refusal {
	if u == nil {
		return nil
	}
	l := u.limits.Load()
	if which, debt := l.largestDebt(u.now(l)); debt > admittedAt+burst {
		return u.refuse(l, which, 1, debt, 0)
	}
	return nil
}
