package client

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math"

	kvv1 "github.com/ringfort/ringfort/api/kv/v1"
	"github.com/ringfort/ringfort/internal/clienthooks"
	"github.com/ringfort/ringfort/shardmap"
)

// Consistent makes a Scan, List or Count show all shards as they were at one moment during the call.
// It sees each transaction completely or not at all, and sees an expired key until that is removed.
//
// If the range keeps changing while the scan starts, its writers are made to wait briefly. They do not
// wait while the results are read. The scan waits up to eight seconds for a node that stalls. If it loses
// a node's snapshot, it continues only if the rest of its range is unchanged, and otherwise fails with
// [ErrChanged] or [ErrCompacted]. For further pages, use [At] or a [Snapshot].
//
// It excludes [BySlot], [SkipUnavailable] and the weaker consistency levels.
func Consistent() ScanOption {
	return scanOption(func(c *scanConfig) { c.consistent, c.forCheck = true, true })
}

// At is like [Consistent], but shows the moment of an earlier consistent scan, whose [ScanReport.Token]
// is t. Use it with [StartAfter] for later pages. The zero Token starts a new listing.
//
// The nodes keep the snapshots of a scan that ends at its [Limit] or is left early. They last for a
// minute after each page, and five minutes in all. If they are gone, or were kept for other keys, the
// scan fails with [ErrChanged] if any key that is still to come has changed.
// With any other position, such as that of an ordinary scan, the keys of earlier pages must be unchanged too.
func At(t Token) ScanOption {
	return scanOption(func(c *scanConfig) { c.consistent, c.forCheck, c.at = true, true, t.flat() })
}

// readFrom makes a scan read the snapshots of a moment, whose owner has checked the keys.
func (c *scanConfig) readFrom(at Token) {
	At(at).scan(c)
	c.ofSnapshot = true
}

// errStartAgain ends a try that has returned nothing yet.
var errStartAgain = errors.New("the range has changed while the scan was starting")

// snapshot is what a consistent scan knows about its views (RG2).
type snapshot struct {
	unchecked shardmap.Arc        // includes the slots of all views that were opened since the last check
	nodeCheck *kvv1.CheckResponse // that came with a view of all slots
	hold      *rangeHold          // until the first check
	confirmed bool                // that has passed
	kept      []keptSnapshot      // that this scan has opened

	checkAtNode bool          // it asks for nodeCheck although it is not consistent
	notKept     *notKeptError // a node was asked to keep its snapshot, and has not
	loss        *snapshotLoss // why it has last left a snapshot
	substitutes []*moment     // that its pins have opened
}

// admitChecked refuses a scan that cannot be checked.
func (s *scan) admitChecked() *Error {
	if s.bySlot || s.missing != nil || s.isPiecewise() {
		return invalid(s.verb.String(), "", "BySlot, Piecewise, SkipUnavailable and weaker consistency levels cannot be used in a consistent scan or a transaction")
	}
	if s.at.IsZero() || !s.consistent {
		return nil
	}
	if err := s.client.checkCluster(s.ctx, &params{token: &s.at}); err != nil {
		err.Op = s.verb.String()
		return err
	}
	return s.keys.checkPosition(s.verb, s.at)
}

// runConsistent calls read with new views until they pass their first check.
func (s *scan) runConsistent(read func(*scan) error) error {
	if err := s.checkEarlierPages(); err != nil {
		return err
	}
	var hold *rangeHold
	defer func() { hold.release() }()
	_, hasDeadline := s.ctx.Deadline()
	var began instant // the first try has had its own timeout
	for held := false; ; {
		err := s.try(read, hold)
		if s.report.Restarts > 0 && s.given == 0 && errors.Is(err, ErrTimeout) {
			return s.tooBusy(err)
		}
		if err != errStartAgain {
			return err
		}
		s.given, s.report.Items, s.report.position = 0, 0, Token{}
		if s.onNewView != nil { // the loop may end before the busy keys, so it must not hold them
			s.consistent = false
			return s.try(read, nil)
		}
		if s.report.Restarts++; s.report.Restarts == 1 {
			began = s.client.now()
		}
		if !hasDeadline && s.client.now()-began >= s.client.cfg.timeout {
			return s.tooBusy(err)
		}
		if s.report.Restarts < failuresBeforeHold {
			continue
		}
		if hold == nil || held {
			hold.release()
			hold = s.client.requestHold(s.ctx, s.verb, &kvv1.HoldRequest{Ranges: []*kvv1.KeyRange{s.keys.proto(Token{})}, OnBehalfOf: clienthooks.ActingUser(s.ctx)})
			s.report.Holds++
		}
		held = s.client.awaitHold(s.ctx, hold, maxHoldWait)
	}
}

// checkEarlierPages makes up for the check that the scan of an ordinary token has not had.
func (s *scan) checkEarlierPages() error {
	if s.at.IsZero() || s.at.consistent || s.keys.nothing {
		return nil
	}
	result, err := s.client.checkRanges(s.ctx, s.verb, s.keys.proto(s.at))
	if err != nil {
		return err
	}
	s.report.position.consistent = result.Verdict == verdictUnchanged
	return s.verdictError(result, "the token is not from a page of a consistent scan; start again with a consistent scan that has a limit")
}

func (s *scan) tooBusy(last error) error {
	return &Error{Op: s.verb.String(), Kind: ErrTimeout, Err: fmt.Errorf(
		"the range changed during %d of the tries to start; allow more time, and look for slow nodes with kvctl cluster status; the last try: %w",
		s.report.Restarts, last)}
}

func (s *scan) try(read func(*scan) error, hold *rangeHold) error {
	trial := &scan{scanConfig: s.scanConfig, client: s.client, verb: s.verb, keys: s.keys, snapshot: snapshot{hold: hold}}
	trial.ctx, trial.cancel = context.WithCancel(s.ctx)
	defer trial.cancel()
	err := trial.start()
	if err == nil {
		err = read(trial)
	}
	trial.releaseSubstitutes()
	s.given = trial.given
	switch {
	case s.ofSnapshot:
		s.report.position.kept = nil // At would read them beyond the keys that were checked
	case err == errStop: // a page can follow
	case s.at.IsZero():
		s.client.releaseSnapshots(s.ctx, trial.kept)
		s.report.position.kept, s.report.position.plain = nil, true
	case err == nil && !s.count:
		s.client.spareSnapshots(s.ctx, s.at.kept)
	}
	return err
}

// countConsistent opens all views before the check, so that writers need not wait for the counting.
func (s *scan) countConsistent() error {
	var opened []*scanSource
	err := s.eachSource(func(src *scanSource) error {
		if err := s.openPending(math.MaxInt); err != nil {
			return err
		}
		n, err := src.receive(s.addNext)
		s.given, opened = s.given+n, append(opened, src)
		return err
	})
	if err != nil {
		return err
	}
	if err := s.confirm(); err != nil {
		return err
	}
	s.pending, s.report.Items = opened, s.given
	if err := s.countAll(); err != nil {
		return err
	}
	return s.confirm()
}

// wantsNodeCheck reports whether the source's next view is the whole snapshot.
func (src *scanSource) wantsNodeCheck() bool {
	s := src.scan
	return (s.consistent || s.checkAtNode) && s.at.IsZero() && !src.started && slotCount(src.slots) == s.keys.arc().Len()
}

// noteView takes the slots of a view that was just opened, and the node's check of it if there is one.
func (s *snapshot) noteView(slots []shardmap.Arc, check *kvv1.CheckResponse) {
	from, to := slots[0].From, slots[len(slots)-1].To
	switch {
	case check != nil:
		s.nodeCheck = check
	case s.unchecked.Valid():
		s.unchecked = shardmap.Arc{From: min(s.unchecked.From, from), To: max(s.unchecked.To, to)}
	default:
		s.unchecked = shardmap.Arc{From: from, To: to}
	}
}

// unread returns the keys that the scan has yet to return.
func (s *scan) unread() Keys {
	if len(s.last) == 0 {
		return s.keys
	}
	return s.tree.following(s.keys, string(s.last), s.reverse)
}

// confirm comes before a consistent scan returns anything, or ends. All its sources must have a view.
func (s *scan) confirm() (err error) {
	if !s.consistent || s.nodeCheck == nil && !s.unchecked.Valid() {
		return nil
	}
	result, rest := s.nodeCheck, s.unread()
	if s.unchecked.Valid() && !rest.nothing {
		result, err = s.client.checkRanges(s.ctx, s.verb, rest.InSlots(s.unchecked).proto(s.report.position))
	}
	s.nodeCheck, s.unchecked = nil, shardmap.Arc{}
	if result == nil {
		return err
	}
	s.report.Checks++
	s.report.HistoryBytes += result.GetHistoryBytes()
	switch {
	case result.GetVerdict() == verdictUnchanged:
		s.hold.release()
		if s.confirmed = true; s.at.IsZero() {
			s.report.position.consistent, s.report.position.kept = true, s.kept
		}
		return nil
	case s.at.IsZero() && len(s.last) == 0:
		return errStartAgain
	}
	return s.lostError(result)
}

// lostError explains why the scan has had to read keys that have changed.
func (s *scan) lostError(result *kvv1.CheckResponse) error {
	switch {
	case s.ofSnapshot:
		return goneError(s.verb, cmp.Or(s.loss, neverKept))
	case s.loss != nil && s.loss.silent:
		return &Error{Op: s.verb.String(), Kind: ErrUnavailable, Err: fmt.Errorf(
			"%s, and other nodes cannot continue: %w; retry the page later, or start again from the first key", s.loss.reason, ErrChanged)}
	case s.loss != nil:
		return s.verdictError(result, s.loss.reason+"; start again from the first key")
	case s.report.Resumed > 0:
		return s.verdictError(result, "a failure, a purge or a long pause has interrupted the scan, so start it again")
	}
	return s.verdictError(result, "the token names no kept snapshot of these keys: either it is only a position, "+
		"such as that of a finished scan, a Snapshot or an HTTP response, or the node could keep none; start again from the first key")
}

func (s *scan) verdictError(result *kvv1.CheckResponse, advice string) error {
	switch result.Verdict {
	case verdictUnchanged:
		return nil
	case verdictCompacted:
		return &Error{Op: s.verb.String(), Kind: ErrCompacted, Err: errors.New("the history does not reach back to the start of the listing; " + advice)}
	}
	return &Error{Op: s.verb.String(), Kind: ErrChanged, Err: errors.New("the range has had a write since the listing began; " + advice)}
}
