package backup

import (
	"context"
	"errors"
	"time"
)

// This file has the location's part in the optional lease of a primary (docs/design/standby.md).

// The bounds of a lease. The shortest one outlasts the loss of the node that looks at the location.
const (
	MinLease = 10 * time.Second
	MaxLease = 5 * time.Minute
)

// Lease is how long a node of the primary may serve after the start of a look that has found no successor.
// Its JSON form is stored.
type Lease struct {
	Length time.Duration `json:"length_ns"` // 0 means that there is no limit
	// Revision counts the changes of the length.
	Revision uint64 `json:"revision"`
}

// Wait returns how long a successor waits after its claim. It allows for clocks whose rates differ by a
// tenth, and for the cache leases of clients.
func (l Lease) Wait() time.Duration {
	if l.Length == 0 {
		return 0
	}
	return l.Length + l.Length/10 + 2*time.Second
}

var errOtherStore = errors.New("the location lacks the decision that has set the lease, so it is another store or an old copy")

// RequireLease fails if s cannot be from the location in which a lease with this revision was set. A decision
// without any lease passes, because the challenge of an older standby drops the field.
func (s Standing) RequireLease(revision uint64) error {
	if s.Epoch == 0 || s.Lease.Revision != 0 && s.Lease.Revision < revision {
		return errOtherStore
	}
	return nil
}

// ChangeLease changes the lease that the location promises to standbys. Wherever it is interrupted, no node
// obeys a longer lease than the promised one (SB11). It fails with a *LostError if another decision intervenes.
//
// obey must fail unless it replaces the revision before next.Revision. If next has a length, obey must also
// fail unless all nodes have saved it.
func (a *Arbiter) ChangeLease(ctx context.Context, next Lease, obey func() error) error {
	s, err := a.Read(ctx)
	if s.Successor != "" {
		return &LostError{Decision{Primary: s.Successor}}
	}
	if err != nil {
		return err
	}
	longer := next
	if next.Length != 0 && (s.Lease.Length == 0 || s.Lease.Length > next.Length) {
		longer.Length = s.Lease.Length
	}
	// This is written even if it keeps the length, so that a delayed earlier change loses its last step.
	first, err := a.Promise(ctx, s.Decision, longer)
	if err != nil {
		return err
	}
	if err := obey(); err != nil || longer == next {
		return err
	}
	_, err = a.Promise(ctx, first, next)
	return err
}

func (a *Arbiter) Promise(ctx context.Context, seen Decision, lease Lease) (Decision, error) {
	seen.Lease = lease // the next decision inherits it
	winner, err := a.propose(ctx, seen, Decision{Primary: a.Cluster})
	if err == nil && (winner.Primary != a.Cluster || winner.Lease != lease) {
		err = &LostError{winner}
	}
	return winner, err
}
