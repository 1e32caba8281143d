package backup

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"time"

	"github.com/ringfort/ringfort/cluster/backup/locations"
	"github.com/ringfort/ringfort/internal/kverr"
)

// This file lets a location decide which site is the primary (docs/design/standby.md).

// decisionPrefix sorts after noticePrefix, so one short listing finds both.
const decisionPrefix = "role-"

// Decision says which cluster is the primary in one epoch. Its JSON form is stored.
type Decision struct {
	// Epoch counts the decisions. In epoch 0, which has no object, the primary is the recorded cluster.
	Epoch   uint64 `json:"-"`
	Primary string `json:"primary"`
	// Challenger is a standby that will claim the next epoch, unless the primary does so first.
	Challenger string `json:"challenger,omitempty"`
	// Resumed is the recorded cluster's site epoch at its last cancellation. Earlier demotions are void.
	Resumed uint64 `json:"resumed,omitempty"`
	// Final is the last version of the recorded cluster, if the primary was promoted with every write.
	Final *uint64 `json:"final,omitempty"`
	// Lease is a promise that no node of the recorded cluster obeys a longer one. Later decisions repeat it.
	Lease Lease `json:"lease,omitzero"`
}

// Standing is what a location says about the role of a recorded cluster.
type Standing struct {
	Decision
	// Successor is the cluster that has replaced it, by a decision or a notice, or empty.
	Successor string
	// Announced says that the location has a notice.
	Announced bool

	names []string // the listing
}

// LostError means that another site has taken an epoch first.
type LostError struct{ Winner Decision }

func (e *LostError) Error() string {
	return fmt.Sprintf("the location has made cluster %s the primary", e.Winner.Primary)
}

// Arbiter takes part in the decisions about one recorded cluster. It is not safe for concurrent use.
//
// Each decision is a conditional write that follows the one which its writer has read. An outdated listing
// therefore only loses. Only objects that are known to exist are read, because NFS remembers missing ones.
type Arbiter struct {
	Location locations.Storage
	Cluster  string

	last Decision // saves a request, because decisions never change
}

func (a *Arbiter) prefix() string { return decisionPrefix + a.Cluster + "-" }

func (a *Arbiter) nameOf(epoch uint64) string { return fmt.Sprintf("%s%06d", a.prefix(), epoch) }

// Read returns the current standing. It may name a successor together with an error.
func (a *Arbiter) Read(ctx context.Context) (s Standing, _ error) {
	names, err := locations.NamesAfter(ctx, a.Location, "", noticePrefix)
	if err != nil {
		return s, err
	}
	s.names = names
	var newest uint64
	for _, name := range names {
		if epoch, err := strconv.ParseUint(strings.TrimPrefix(name, a.prefix()), 10, 64); err == nil {
			newest = max(newest, epoch)
		}
	}
	s.Announced = slices.Contains(names, NoticeName(a.Cluster))
	if s.Decision, err = a.Load(ctx, newest); err == nil && s.Primary != a.Cluster {
		s.Successor = s.Primary
	} else if s.Announced { // also if the decision is damaged
		n, unread := readNotice(ctx, a.Location, a.Cluster)
		s.Successor, err = n.Successor, cmp.Or(err, unread)
	}
	return s, err
}

func (a *Arbiter) Load(ctx context.Context, epoch uint64) (Decision, error) {
	if epoch == 0 {
		a.last = Decision{Primary: a.Cluster}
	}
	if epoch == a.last.Epoch {
		return a.last, nil
	}
	data, err := a.Location.Get(ctx, a.nameOf(epoch))
	if err != nil {
		return Decision{}, fmt.Errorf("read %s: %w", a.nameOf(epoch), err)
	}
	d := Decision{Epoch: epoch}
	if json.Unmarshal(data, &d) != nil || !isClusterID(d.Primary) {
		return Decision{}, &locations.DamagedError{Object: a.nameOf(epoch), What: "does not name a cluster"}
	}
	a.last = d
	return d, nil
}

// propose competes for the epoch after seen, and returns its winner.
func (a *Arbiter) propose(ctx context.Context, seen, next Decision) (Decision, error) {
	if seen.Epoch == 0 {
		if err := RequireBackups(ctx, a.Location); err != nil {
			return seen, err
		}
	}
	next.Epoch, next.Resumed = seen.Epoch+1, max(next.Resumed, seen.Resumed)
	next.Lease = seen.Lease
	data, err := json.Marshal(next)
	if err == nil {
		err = locations.PutNew(ctx, a.Location, a.nameOf(next.Epoch), data)
	}
	if errors.Is(err, fs.ErrExist) {
		return a.Load(ctx, next.Epoch)
	}
	return next, err
}

// Challenge asks the primary to show that it is running. It returns the challenge, which standbys share.
func (a *Arbiter) Challenge(ctx context.Context, seen Decision, standby string) (Decision, error) {
	if seen.Challenger != "" {
		return seen, nil
	}
	winner, err := a.propose(ctx, seen, Decision{Primary: seen.Primary, Challenger: standby})
	if err == nil && winner.Challenger == "" {
		err = &LostError{winner}
	}
	return winner, err
}

// Claim makes a standby the primary, or fails with a *LostError. With overrule, it passes over challenges
// and their answers. It always loses to a promotion or a cancellation that came after seen.
func (a *Arbiter) Claim(ctx context.Context, seen, claim Decision, overrule bool) (Decision, error) {
	for {
		winner, err := a.propose(ctx, seen, claim)
		if err != nil || winner.Primary == claim.Primary {
			return winner, err
		}
		if !overrule || winner.Primary != seen.Primary || winner.Resumed != seen.Resumed {
			return winner, &LostError{winner}
		}
		seen = winner
	}
}

// Defend is the recorded cluster's part. Unless it has been replaced, it answers any challenge, and voids
// its demotions before the site epoch resumed. It returns the standing afterward.
func (a *Arbiter) Defend(ctx context.Context, resumed uint64) (Standing, error) {
	s, err := a.Read(ctx)
	for err == nil && s.Successor == "" && (s.Challenger != "" || s.Resumed < resumed) {
		s.Decision, err = a.propose(ctx, s.Decision, Decision{Primary: a.Cluster, Resumed: resumed})
		if err == nil && s.Primary != a.Cluster {
			s.Successor = s.Primary
		}
	}
	return s, err
}

// Probe tries what a standby needs to compete. It returns what the location lacks, or an error if it cannot tell.
func (a *Arbiter) Probe(ctx context.Context, id string) (limitation string, _ error) {
	name, text := probePrefix+id, []byte("A standby has tested conditional writes with this file, which can be deleted.\n")
	_, err := a.Read(ctx)
	err = cmp.Or(err, RequireBackups(ctx, a.Location))
	for try := 0; try < 2 && err == nil; try++ {
		err = locations.PutNew(ctx, a.Location, name, text)
	}
	switch {
	case err == nil:
		return "the location ignores conditional writes (If-None-Match)", nil
	case errors.Is(err, fs.ErrExist):
		return "", nil
	case IsLimitation(err):
		return fmt.Sprintf("this cluster cannot list and conditionally write the objects %s* in the location (%v)", decisionPrefix, err), nil
	}
	return "", err
}

// IsLimitation reports whether an error comes from a missing permission or feature, and not from an outage.
func IsLimitation(err error) bool {
	return errors.Is(err, errors.ErrUnsupported) || errors.Is(err, kverr.Denied) || errors.Is(err, fs.ErrPermission) || errors.Is(err, syscall.EROFS)
}

// EnsureNotice writes the notice that a successor has yet to write. A missing one then means that an operator
// has deleted it to give that successor up.
func (a *Arbiter) EnsureNotice(ctx context.Context, s Standing, now time.Time) error {
	if s.Announced {
		return nil
	}
	return Announce(ctx, a.Location, a.Cluster, s.Successor, now)
}
