package client

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math"
	"slices"

	kvv1 "github.com/ringfort/ringfort/api/kv/v1"
	"github.com/ringfort/ringfort/internal/clienthooks"
	"github.com/ringfort/ringfort/shardmap"
)

// Consistent states the default, which is that a Scan, List or Count shows one moment. It excludes
// [Piecewise], [SkipUnavailable] and the weaker consistency levels.
func Consistent() ScanOption { return scanOption(func(c *scanConfig) { c.stated = true }) }

// At makes a Scan, List or Count show the moment of an earlier scan, whose [ScanReport.Token] is t.
// Use it with [StartAfter] for later pages. The zero Token starts a new listing.
//
// The nodes keep the snapshots of a scan that ends at its [Limit] or is left early. They last for a
// minute after each page. If they are gone, or were kept for other keys, the
// scan fails with [ErrChanged] if any key that is still to come has changed.
// With any other position, such as that of a [Piecewise] scan, the keys of earlier pages must be unchanged too.
func At(t Token) ScanOption {
	return scanOption(func(c *scanConfig) { c.consistent, c.at = true, t.flat() })
}

// readFrom makes a scan read the snapshots of a moment, whose owner has checked the keys.
func (c *scanConfig) readFrom(at Token) {
	At(at).scan(c)
	c.ofSnapshot = true
}

// errStartAgain ends a try that has returned nothing yet.
var errStartAgain = errors.New("the range has changed while the scan was starting")

// errNotKept ends a try that has returned nothing yet, and that another node could protect from later writes.
var errNotKept = errors.New("a node could not keep the scan's snapshot")

// maxAvoided bounds the further tries of a scan in a cluster whose disks are all low.
const maxAvoided = 2

// snapshot is what a consistent scan knows about its views (RG2).
type snapshot struct {
	unchecked shardmap.Arc        // includes the slots of all views that were opened since the last check
	nodeCheck *kvv1.CheckResponse // that came with a view of all slots
	hold      *rangeHold          // until the first check
	confirmed bool                // that has passed
	kept      []keptSnapshot      // that this scan has opened

	unlocked []shardmap.Arc  // the slots of a view that shows one moment by itself
	expired  [][]byte        // keys that it has passed over, and has yet to remove
	heldSums []*kvv1.ScanSum // until they are confirmed

	checkAtNode bool          // it asks for nodeCheck although it is not consistent
	notKept     *notKeptError // a node was asked to keep its snapshot, and has not
	loss        *snapshotLoss // why it has last left a snapshot
	substitutes []*moment     // that its pins have opened
}

// chooseMoment decides from the options whether the scan shows one moment, and refuses those that conflict.
func (s *scan) chooseMoment() *Error {
	if s.isPiecewise() || s.missing != nil || s.verb == verbDeleteRange {
		if s.inTx || s.consistent || s.stated {
			return invalid(s.verb.String(), "", "Piecewise, SkipUnavailable and weaker consistency levels cannot be used "+
				"with Consistent or At, in a snapshot or in a transaction")
		}
		return nil
	}
	if s.inTx && s.bySlot {
		return invalid(s.verb.String(), "", "BySlot cannot be used in a transaction")
	}
	s.forCheck, s.consistent = true, s.consistent || !s.inTx
	s.removesExpired, s.expiredBy = s.removesExpired && s.at.IsZero(), s.at.expiryTime()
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
	start := s.report.position
	for failures, held := 0, false; ; {
		err := s.try(read, hold)
		switch {
		case failures > 0 && s.given == 0 && errors.Is(err, ErrTimeout):
			return s.tooBusy(err)
		case err != errStartAgain && err != errRemovedExpired && err != errNotKept:
			return err
		}
		s.given, s.report.Items = 0, 0
		s.report.position = start
		if err != errStartAgain {
			continue
		}
		s.report.Restarts++
		failures++
		if failures == 1 {
			began = s.client.now()
		}
		if !hasDeadline && s.client.now()-began >= s.client.cfg.timeout {
			return s.tooBusy(err)
		}
		if failures < failuresBeforeHold {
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
	return s.verdictError(result, "the token is from a scan that has not shown one moment; start again with a default scan that has a limit")
}

func (s *scan) tooBusy(last error) error {
	return &Error{Op: s.verb.String(), Kind: ErrTimeout, Err: fmt.Errorf(
		"the range changed during %d of the tries to start; allow more time or pass Piecewise, and look for slow nodes with kvctl cluster status; the last try: %w",
		s.report.Restarts, last)}
}

func (s *scan) try(read func(*scan) error, hold *rangeHold) error {
	trial := &scan{scanConfig: s.scanConfig, client: s.client, verb: s.verb, keys: s.keys, snapshot: snapshot{hold: hold}}
	trial.parallel = s.parallel || s.bySlot && (s.count || s.sums != nil) // the nodes then count at the same time
	trial.ctx, trial.cancel = context.WithCancel(s.ctx)
	defer trial.cancel()
	if s.at.IsZero() { // the keys of an earlier try may have been replaced
		s.report.expirations.reset()
	}
	err := trial.start()
	if err == nil {
		err = read(trial)
	}
	trial.releaseSubstitutes()
	s.given, s.avoid = trial.given, trial.avoid
	s.expiredBy, s.removesExpired = trial.expiredBy, trial.removesExpired
	switch {
	case s.ofSnapshot:
		s.report.position.kept = nil // At would read them beyond the keys that were checked
	case err == errStop && !s.count: // a page can follow
	case s.at.IsZero():
		s.client.releaseSnapshots(trial.kept)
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
	if s.limit != 0 && s.given >= s.limit { // the attempt at a small count has failed, whatever a check says
		return errStop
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
	whole := s.at.IsZero() && !src.started && slotCount(src.slots) == s.keys.arc().Len()
	return whole && (s.checkAtNode || s.consistent && (s.report.Restarts == 0 || !s.endsAtLimit() || src.routed))
}

// endsAtLimit reports whether nobody will read the keys beyond the limit, which then need no check.
func (s *scan) endsAtLimit() bool {
	return s.limit != 0 && !s.count && !s.bySlot && s.keep == kvv1.Keep_KEEP_UNSPECIFIED && s.at.IsZero()
}

// narrowToLimit leaves out the keys beyond the limit, if the first pages show where that is.
func (s *scan) narrowToLimit() {
	var names []string
	for _, src := range s.heads.scans {
		for _, item := range src.items {
			names = append(names, string(item.Key))
		}
	}
	slices.Sort(names)
	names = slices.Compact(names)
	if s.reverse {
		slices.Reverse(names)
	}
	if uint64(len(names)) < s.limit {
		return
	}
	last := names[s.limit-1]
	if !slices.ContainsFunc(s.heads.scans, func(src *scanSource) bool { return !src.done && s.before(src.lastKey, []byte(last)) }) {
		s.keys = s.tree.upTo(s.keys, last, s.reverse)
	}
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
	return s.following(string(s.last))
}

// confirm comes before a consistent scan returns anything, or ends. All its sources must have a view.
func (s *scan) confirm() error {
	if err := s.removeExpired(); err != nil {
		return err
	}
	if err := s.checkViews(); err != nil {
		return err
	}
	for _, sum := range s.heldSums {
		s.addSum(string(sum.GetName()), sum.GetKeys(), sum.GetBytes())
	}
	s.heldSums = nil
	return nil
}

// checkViews checks the views that were opened since its last call.
func (s *scan) checkViews() (err error) {
	if !s.consistent || s.nodeCheck == nil && !s.unchecked.Valid() {
		return nil
	}
	if n := s.notKept; n != nil && !s.confirmed && s.at.IsZero() && len(s.avoid) < maxAvoided && !slices.Contains(s.avoid, n.node) {
		s.avoid = append(slices.Clip(s.avoid), n.node)
		return errNotKept
	}
	if s.unchecked.Valid() && !s.confirmed && s.endsAtLimit() {
		s.narrowToLimit()
	}
	result, rest := s.nodeCheck, s.unread()
	if s.unchecked.Valid() && !rest.nothing {
		result, err = s.client.checkRanges(s.ctx, s.verb, rest.InSlots(s.unchecked).proto(s.report.position))
	}
	spared := result == s.nodeCheck && s.unlocked != nil
	s.nodeCheck, s.unchecked = nil, shardmap.Arc{}
	if result == nil {
		return err
	}
	if !spared {
		s.report.Checks++
	}
	s.report.HistoryBytes += result.GetHistoryBytes()
	switch {
	case result.GetVerdict() == verdictUnchanged:
		s.hold.release()
		if s.confirmed = true; s.at.IsZero() {
			s.report.position.consistent, s.report.position.kept = true, s.kept
		}
		return nil
	case s.at.IsZero() && len(s.last) == 0 && !(s.confirmed && s.sums != nil): // nothing was given out
		return errStartAgain
	}
	return s.lostError(result)
}

const adviceAfterLoss = "start again from the first key, or continue after the last key with Piecewise and no token"

// lostError explains why the scan has had to read keys that have changed.
func (s *scan) lostError(result *kvv1.CheckResponse) error {
	switch {
	case s.ofSnapshot:
		return goneError(s.verb, cmp.Or(s.loss, neverKept))
	case s.loss != nil && s.loss.silent:
		return &Error{Op: s.verb.String(), Kind: ErrUnavailable, Err: fmt.Errorf(
			"%s, and other nodes cannot continue: %w; retry the page later, or %s", s.loss.reason, ErrChanged, adviceAfterLoss)}
	case s.loss != nil:
		return s.verdictError(result, s.loss.reason+"; "+adviceAfterLoss)
	case s.report.Resumed > 0:
		return s.verdictError(result, "a failure or a purge has interrupted the scan; "+adviceAfterLoss)
	}
	return s.verdictError(result, "the token names no kept snapshot of these keys: either it is only a position, "+
		"such as that of a finished scan, a Snapshot or an HTTP response, or the node could keep none; "+adviceAfterLoss)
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
