package backup

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/ringfort/ringfort/cluster/backup/locations"
	"github.com/ringfort/ringfort/internal/kverr"
)

// OrphanAge is how old a pack that no backup names must be before Prune removes it.
const OrphanAge = 48 * time.Hour

// maxFailedDeletes is the number of consecutive failures after which a store is taken to refuse all deletes.
const maxFailedDeletes = 100

// Space says what has become of the unreferenced packs.
type Space struct {
	Bytes int64 // of those that were removed
	// Deferred is the size of those that a running backup might use. All can be removed at DeferredUntil.
	Deferred      int64
	DeferredUntil time.Time
}

// A sweeper deletes objects for Prune and Expire, and continues if some cannot be deleted. It is safe
// for concurrent use.
//
// An unreferenced pack stays for orphanAge, because a running backup may have written or found it. The
// exception is a retired pack: a salted or encrypted one whose backup or segment was just removed. Its
// name is never produced again, so a backup can find it only in the newest manifest or a receipt (BS2).
type sweeper struct {
	in      locations.Storage
	now     time.Time
	dry     bool
	freeNow bool     // no backup is running
	known   []string // the ids of the backups that decided which packs are unreferenced

	mu             sync.Mutex
	retired        map[string]bool // by object name
	retiredIndexes map[Pack]bool
	space          Space
	firstFailure   error
	failed, streak int
	gaveUp         bool
}

func newSweeper(in locations.Storage, now time.Time) *sweeper {
	return &sweeper{in: in, now: now, retired: make(map[string]bool), retiredIndexes: make(map[Pack]bool)}
}

// remove reports whether the object is gone.
func (s *sweeper) remove(ctx context.Context, name string) bool {
	if s.dry {
		return true
	}
	if s.hasGivenUp() {
		return false
	}
	err := ctx.Err()
	if err == nil {
		err = s.in.Delete(ctx, name)
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if err == nil || errors.Is(err, fs.ErrNotExist) {
		s.streak = 0
		return true
	}
	if s.failed == 0 {
		s.firstFailure = fmt.Errorf("remove %s: %w", name, err)
	}
	s.failed++
	s.streak++
	unreachable := errors.Is(err, kverr.Unavailable) || errors.Is(err, context.DeadlineExceeded)
	if unreachable || s.streak >= maxFailedDeletes || ctx.Err() != nil {
		s.gaveUp = true
	}
	return false
}

// removeEach calls remove for several items at a time, and returns those that are gone, in their order.
func removeEach[T any](ctx context.Context, step string, items []T, remove func(context.Context, T) bool) (removed []T) {
	gone := make([]bool, len(items))
	// No call fails. After the end of ctx they go on, so that the sweeper reports it.
	_ = eachObject(context.WithoutCancel(ctx), step, items, noSize, func(_ context.Context, i int, item T) error {
		gone[i] = remove(ctx, item)
		return nil
	})
	for i, item := range items {
		if gone[i] {
			removed = append(removed, item)
		}
	}
	return removed
}

// step returns the name under which some deletes show their progress. A dry run has none to show.
func (s *sweeper) step(name string) string {
	if s.dry {
		return ""
	}
	return name
}

func (s *sweeper) hasGivenUp() bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.gaveUp
}

// err describes the failed deletes.
func (s *sweeper) err() error {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.failed > 1 {
		return fmt.Errorf("%d deletes failed, starting with: %w", s.failed, s.firstFailure)
	}
	return s.firstFailure
}

// removeBackup deletes a manifest, and reports whether it is gone.
func (s *sweeper) removeBackup(ctx context.Context, m *Manifest) bool {
	if !s.remove(ctx, locations.ManifestPrefix+m.ID+ManifestSuffix) {
		return false
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, p := range m.Packs() {
		s.retired[p.Name()] = p.HasUniqueName()
		if p.IsIndex() {
			s.retiredIndexes[p] = true
		}
	}
	return true
}

// removeSegment deletes a segment, and reports whether it is gone.
func (s *sweeper) removeSegment(ctx context.Context, segment *Segment) bool {
	if !s.remove(ctx, locations.SegmentPrefix+segment.ID+ManifestSuffix) {
		return false
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, p := range segment.Packs {
		s.retired[p.Name()] = segment.Scheduled || segment.ToKey != ""
	}
	return true
}

// removePacks follows all other removals. It takes the unreferenced objects in packs/, and the indexes of
// the remaining backups, which are nil without slot directories. It returns what it removed from packs/.
func (s *sweeper) removePacks(ctx context.Context, orphans map[string]locations.Object, indexes map[uint32][]Pack) (removed []string, err error) {
	if indexes != nil { // first, because it reads the indexes among the orphans
		retired := IndexesBySlot(slices.Collect(maps.Keys(s.retiredIndexes)))
		err = eachSlot(ctx, allSlots(), func(ctx context.Context, slot uint32) error {
			return s.sweepSlot(ctx, slot, indexes[slot], retired[slot])
		})
	}
	removed, failure := s.removeOrphans(ctx, "", orphans, s.retired)
	return removed, errors.Join(err, failure)
}

// sweepSlot removes the packs in a slot directory that no remaining index lists. It does nothing if such
// an index is unreadable, because its packs are unknown.
func (s *sweeper) sweepSlot(ctx context.Context, slot uint32, remaining, retiredIndexes []Pack) error {
	if s.hasGivenUp() {
		return nil
	}
	dir := DirOf(s.in, slot)
	orphans, err := takeInventory(ctx, dir)
	if err != nil {
		return err
	}
	for _, index := range remaining {
		packs, err := index.ListedPacks(ctx, s.in)
		if locations.IsDamage(err) {
			return nil
		} else if err != nil {
			return err
		}
		for _, p := range packs {
			delete(orphans.listed, p.Name())
		}
	}
	retired := make(map[string]bool)
	for _, index := range Except(retiredIndexes, remaining) {
		packs, err := index.ListedPacks(ctx, s.in)
		if err != nil && !locations.IsDamage(err) {
			return err
		}
		for _, p := range packs {
			retired[p.Name()] = p.HasUniqueName()
		}
	}
	_, err = s.removeOrphans(ctx, dir.prefix, orphans.listed, retired)
	return err
}

// removeOrphans removes those unreferenced objects of a directory that no running backup can use.
func (s *sweeper) removeOrphans(ctx context.Context, dir string, orphans map[string]locations.Object, retired map[string]bool) (removed []string, err error) {
	early, err := s.removableEarly(ctx, orphans, retired)
	if err != nil {
		return nil, err
	}
	var unused []locations.Object
	for _, o := range orphans {
		if due := o.Modified.Add(OrphanAge); s.freeNow || !s.now.Before(due) || early[o.Name] {
			unused = append(unused, o)
		} else {
			s.count(Space{Deferred: o.Bytes, DeferredUntil: due})
		}
	}
	step := ""
	if dir == "" { // slot directories are swept concurrently
		step = s.step("removing packs")
	}
	for _, o := range removeEach(ctx, step, unused, func(ctx context.Context, o locations.Object) bool { return s.remove(ctx, dir+o.Name) }) {
		s.count(Space{Bytes: o.Bytes})
		removed = append(removed, o.Name)
	}
	slices.Sort(removed)
	return removed, nil
}

// removableEarly returns the retired packs among the orphans that need not wait for orphanAge.
func (s *sweeper) removableEarly(ctx context.Context, orphans map[string]locations.Object, retired map[string]bool) (map[string]bool, error) {
	offered, early := packsWithReceipts(orphans), make(map[string]bool)
	for name, o := range orphans {
		if retired[name] && !offered[name] && s.now.Sub(o.Modified) < OrphanAge {
			early[name] = true
		}
	}
	if len(early) == 0 {
		return nil, nil
	}
	// A backup drops the receipts after it has written its manifest. One that has reused a pack and finished
	// before the receipts were listed is therefore visible only in a later listing of the manifests.
	ids, err := IDs(ctx, s.in)
	if err != nil || len(Except(ids, s.known)) > 0 {
		return nil, err
	}
	return early, nil
}

func (s *sweeper) count(more Space) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.space.Bytes += more.Bytes
	s.space.Deferred += more.Deferred
	if more.DeferredUntil.After(s.space.DeferredUntil) {
		s.space.DeferredUntil = more.DeferredUntil
	}
}
