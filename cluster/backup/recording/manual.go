package recording

import (
	"context"
	"time"

	"github.com/ringfort/ringfort/client"
	"github.com/ringfort/ringfort/cluster/backup"
	"github.com/ringfort/ringfort/cluster/backup/locations"
	"github.com/ringfort/ringfort/cluster/backup/writing"
)

// Manual is a recording without a watch, audits or encryption. It lets tests decide which changes each
// segment gets.
type Manual struct{ f *follower }

// NewManual begins a recording after a position. The caller must close it.
func NewManual(to locations.Storage, cluster string, from client.Token, now func() time.Time) (Manual, error) {
	z, err := backup.NewEncoder()
	o := FollowOptions{ClusterID: cluster, Now: now, Options: writing.Options{Keyring: &writing.Keyring{}}}
	return Manual{&follower{to: to, z: z, o: o, auditor: &auditor{}, from: from, at: from}}, err
}

// Take adds changes to the next segment.
func (m Manual) Take(ctx context.Context, ch client.Changes) error { return m.f.take(ctx, ch) }

// MarkMoment declares that the changes so far form one state of the cluster.
func (m Manual) MarkMoment() { m.f.moment = backup.PositionOf(m.f.at) }

// Write stores the next segment, which claims to have all changes until a time, and returns it.
func (m Manual) Write(ctx context.Context, until time.Time) (*backup.Segment, error) {
	m.f.until = until
	if err := m.f.write(ctx); err != nil {
		return nil, err
	}
	return backup.LoadSegment(ctx, m.f.to, m.f.previous)
}

// Replace stores a changed copy of the last segment in its place.
func (m Manual) Replace(ctx context.Context, s *backup.Segment) error {
	if err := m.f.to.Delete(ctx, locations.SegmentPrefix+m.f.previous+backup.ManifestSuffix); err != nil {
		return err
	}
	err := s.Write(ctx, m.f.to, m.f.written)
	m.f.previous = s.ID
	return err
}

// Close frees the compressor.
func (m Manual) Close() error { return m.f.z.Close() }
