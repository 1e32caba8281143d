package locks

import (
	"slices"
	"time"

	"github.com/ringfort/ringfort/internal/kverr"
)

// MaxRenewed is the age from which a reservation is not renewed. It covers the longest run of a script
// and its commit.
const MaxRenewed = 90 * time.Second

var errRenewed = &kverr.Error{
	Kind: kverr.Overloaded, RetryAfter: retryAfter, Message: kverr.ErrLongReservation.Error(), Err: kverr.ErrLongReservation,
}

// Renew keeps the exclusive keys of a reservation for MaxReservation from now, unless it has ended.
func (t *Table) Renew(id uint64) {
	t.change(func() {
		u := t.reservations.byID[id]
		if u == nil || t.undecided[u.attempt] == u || time.Since(u.since) >= MaxRenewed {
			return
		}
		u.renewed = true
		u.dropSharedClaims()
		u.after(MaxReservation, u.leave)
	})
}

func (c *claim) meetsRenewal() bool {
	return c.queue.reserved != free && slices.ContainsFunc(c.queue.claims, func(other *claim) bool { return other.turn.renewed })
}
