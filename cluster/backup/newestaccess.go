package backup

import (
	"cmp"
	"context"
	"errors"
	"io/fs"
	"slices"

	"google.golang.org/protobuf/proto"

	adminv1 "github.com/ringfort/ringfort/api/admin/v1"
	"github.com/ringfort/ringfort/cluster/backup/locations"
	"github.com/ringfort/ringfort/internal/fanout"
)

// This file finds the newest users and roles for a restore. Rolling the
// data back must not undo a revocation (BK12).

// KnownAccessVersion returns that of the users and roles when the segment was written, or 0 if it is unknown.
func (s *Segment) KnownAccessVersion() uint64 {
	if s.Site != nil {
		return s.Site.AccessVersion
	}
	return s.AccessVersion
}

func (s *Segment) StoreAccess(table *adminv1.AccessTable, key Recipients) error {
	data, err := proto.Marshal(table)
	if err == nil {
		data, err = key.Seal(data)
	}
	s.Access = &StoredAccess{data}
	return err
}

// Newest is what a restore takes from the newest data of a cluster, whichever time it restores.
type Newest struct {
	// Access has the newest intact users and roles, in the form of a backup without keys.
	Access *Past
	// Lost is the damage that hides, or may hide, newer ones.
	Lost error
	// ToKey is as in a Manifest, for the newest backup or segment.
	ToKey string
}

// FindNewest looks at what a location has for the cluster of a backup.
func FindNewest(ctx context.Context, from locations.Storage, of *Manifest) (Newest, error) {
	backups, err := FindPrecedent(ctx, from, of.ClusterID, Latest)
	if err != nil {
		return Newest{}, err
	}
	base := cmp.Or(backups.Newest, of)
	newest := Newest{Access: accessOf(base.ID, base.ToKey, base.Access), ToKey: base.ToKey}
	segments, err := ListOwn(ctx, from, locations.SegmentPrefix)
	if err != nil {
		return Newest{}, err
	}
	slices.Reverse(segments)
	search := accessSearch{Newest: &newest, base: base, unexplained: backups.Damaged}
	for batch := range slices.Chunk(segments, locations.ObjectsAtOnce) {
		loaded, errs := fanout.Try(fanout.AtOnce, batch, func(o locations.Object) (*Segment, error) { return LoadSegment(ctx, from, IDOf(o.Name)) })
		for i, s := range loaded {
			switch err := errs[i]; {
			case errors.Is(err, fs.ErrNotExist):
			case locations.IsDamage(err):
				search.noteDamage(IDOf(batch[i].Name), err)
			case err != nil:
				return Newest{}, err
			case s.ClusterID == of.ClusterID && search.endsAt(s):
				return search.result(), nil
			}
		}
	}
	return search.result(), nil
}

// accessSearch follows a cluster's segments backward, to one with users and roles or to the newest backup.
type accessSearch struct {
	*Newest
	base        *Manifest
	metIntact   bool
	passed      *Segment // the last one so far that names its version of the users and roles
	unexplained error    // damage to a manifest, or to a segment that no intact one follows
}

// noteDamage ignores damage before an intact segment, because the versions show whether it mattered.
func (a *accessSearch) noteDamage(segment string, damage error) {
	if !a.metIntact && !WrittenAt(segment).Before(a.base.Time) {
		a.unexplained = cmp.Or(a.unexplained, damage)
	}
}

func (a *accessSearch) endsAt(s *Segment) bool {
	beforeBase := cmp.Or(s.Written, WrittenAt(s.ID)).Before(a.base.Time)
	if !a.metIntact && !beforeBase {
		a.ToKey = s.ToKey
	}
	a.metIntact = true
	// A hole that ends before the backup, as pruning leaves, has no change that the backup lacks.
	if a.passed != nil && s.KnownAccessVersion() != 0 && s.KnownAccessVersion() != a.passed.KnownAccessVersion() &&
		(a.passed.Previous == "" || !WrittenAt(a.passed.Previous).Before(a.base.Time)) {
		a.Lost = &locations.DamagedError{Object: locations.SegmentPrefix + a.passed.ID + ManifestSuffix, What: "follows a change of the users and roles whose segment is missing or damaged"}
	}
	switch {
	case beforeBase:
		return true
	case s.Access != nil:
		a.Access = accessOf(s.ID, s.ToKey, s.Access)
		return true
	case s.KnownAccessVersion() != 0:
		a.passed = s
	}
	return false
}

func (a *accessSearch) result() Newest {
	a.Lost = cmp.Or(a.Lost, a.unexplained)
	return *a.Newest
}

func accessOf(id, toKey string, stored *StoredAccess) *Past {
	return &Past{Manifest: &Manifest{ID: id, ToKey: toKey, Access: stored}}
}
