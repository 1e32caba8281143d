package purge

import (
	"context"
	"errors"
	"slices"
	"time"

	adminv1 "github.com/ringfort/ringfort/api/admin/v1"
	"github.com/ringfort/ringfort/api/wire"
	"github.com/ringfort/ringfort/internal/clock"
	"github.com/ringfort/ringfort/internal/kverr"
	"github.com/ringfort/ringfort/node/auth/access"
	"github.com/ringfort/ringfort/node/control/catalog"
	"github.com/ringfort/ringfort/node/control/registry"
	"github.com/ringfort/ringfort/raftstore/state/replica"
	"github.com/ringfort/ringfort/shardmap"
)

const (
	// versionsTimeout is how long a purge waits for the leader of a shard.
	versionsTimeout = 3 * time.Second
	versionsPause   = 100 * time.Millisecond
	// grace lets the watches that keep up receive the last changes before those are purged.
	grace = time.Second
	// recordingTimeout allows for a short outage of the backup location.
	recordingTimeout = 20 * time.Second
	// namespacesTimeout applies to a call without a deadline.
	namespacesTimeout = 2 * time.Minute
)

// PurgeHistory implements adminv1.HistoryServer.
func (s Service) PurgeHistory(ctx context.Context, req *adminv1.PurgeHistoryRequest) (*adminv1.PurgeHistoryResponse, error) {
	if req.GetForce() { // it can stop a standby, as removing the schedule would
		if err := s.Gate.Call(access.From(ctx), access.Grant); err != nil {
			return nil, err
		}
	}
	system, err := s.Controller.Lead()
	if err != nil {
		return nil, err
	}
	if !req.GetForce() { // a refusal must leave the namespaces alone too
		if err := s.awaitRecording(ctx, false); err != nil {
			return nil, err
		}
	}
	began, err := system.Now(ctx)
	if err != nil {
		return nil, err
	}
	unpurged := s.purgeNamespaces(ctx)
	purge, err := s.PurgeChanges(ctx, req.GetForce())
	if err != nil {
		return nil, err
	}
	if role := s.Map().Site().Role; unpurged != nil && role != shardmap.Primary {
		return nil, kverr.New(kverr.Conflict, "the purge of the change history is recorded, but a cluster whose role is %s cannot compact "+
			"any etcd namespaces: purge again if it becomes the primary again, or else delete its data directories", role)
	}
	if unpurged != nil && len(purge.UnavailableShards) == 0 { // otherwise the response says that it is incomplete
		return nil, kverr.New(kverr.Unavailable, "the purge is recorded, but etcd namespaces may still have old revisions; repeat it: %v", unpurged)
	}
	purge.TimeUs = began
	return purge, nil
}

// purgeNamespaces leaves half of the time to the rest of the purge.
func (s Service) purgeNamespaces(ctx context.Context) error {
	if s.Map().Site().Role == shardmap.Standby { // it serves nobody, and copies the compactions of its primary
		return nil
	}
	timeout := namespacesTimeout
	if deadline, limited := ctx.Deadline(); limited {
		timeout = time.Until(deadline) / 2
	}
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	return s.PurgeNamespaces(ctx)
}

// PurgeChanges records a purge of only the change history. Namespaces have a retention of their own.
func (s Service) PurgeChanges(ctx context.Context, force bool) (*adminv1.PurgeHistoryResponse, error) {
	system, err := s.Controller.Lead()
	if err != nil {
		return nil, err
	}
	purge := new(adminv1.PurgeHistoryResponse)
	// The versions are read after the previous purge, so that the new one includes it.
	err = system.Change(ctx, registry.PurgeKey(), func(replica.Value) ([]byte, error) {
		m, err := system.Map(ctx)
		if err != nil {
			return nil, err
		}
		if purge.TimeUs, err = system.Now(ctx); err != nil {
			return nil, err
		}
		var floors shardmap.PurgeFloors
		floors, purge.UnavailableShards = floorsOf(m, s.currentVersions(ctx), purge.TimeUs)
		if err := s.awaitRecording(ctx, force); err != nil {
			return nil, err
		}
		return registry.PurgeEntry(floors).Value, clock.Sleep(ctx, grace)
	})
	if err != nil {
		return nil, err
	}
	detail := "the change history was purged"
	if user := access.From(ctx).Name(); user != "" {
		detail += " by " + user
	}
	s.Controller.RecordEvent(context.WithoutCancel(ctx), system, &adminv1.Event{Kind: catalog.EventPurged, Detail: detail})
	m, err := system.AppliedMap()
	if err == nil {
		err = system.Publish(ctx)
	}
	if err != nil {
		return nil, kverr.New(kverr.OutcomeUnknown, "the purge was recorded, but this node could not send it to the others; repeat it: %w", err)
	}
	purge.MapEpoch = m.Epoch()
	return purge, nil
}

// awaitRecording keeps a purge from leaving a gap in the recorded changes, which would stop every standby.
func (s Service) awaitRecording(ctx context.Context, force bool) error {
	timeout := recordingTimeout
	if force {
		timeout = versionsTimeout
	}
	if deadline, limited := ctx.Deadline(); limited { // the refusal must reach the caller
		timeout = min(timeout, time.Until(deadline)*3/4)
	}
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	err := s.FlushChanges(ctx)
	switch {
	case err == nil, force:
		return nil
	case errors.Is(err, kverr.NotLeader):
		return err
	}
	return kverr.New(kverr.Conflict, "the history was not purged, because the backup schedule has not recorded all changes (%v): see kvctl backup schedule show and retry; "+
		"to accept a gap, after which each standby must be reloaded, remove the schedule first or pass --force to kvctl history purge", err)
}

// LeaderVersions implements adminv1.HistoryServer.
func (s Service) LeaderVersions(ctx context.Context, _ *adminv1.LeaderVersionsRequest) (*adminv1.LeaderVersionsResponse, error) {
	return s.localVersions(ctx), nil
}

func (s Service) localVersions(ctx context.Context) *adminv1.LeaderVersionsResponse {
	ctx, cancel := context.WithTimeout(ctx, localTimeout)
	defer cancel()
	return &adminv1.LeaderVersionsResponse{Versions: wire.PurgeFloorsToProto(s.Replicas.LeaderVersions(ctx))}
}

// currentVersions goes by slots, since shards may split and merge meanwhile. It omits unavailable ones.
func (s Service) currentVersions(ctx context.Context) map[shardmap.Slot]uint64 {
	ctx, cancel := context.WithTimeout(ctx, versionsTimeout)
	defer cancel()
	versions := make(map[shardmap.Slot]uint64, shardmap.Slots)
	for {
		own := s.localVersions(ctx)
		for _, answer := range append(s.AskVersions(ctx), own) {
			for _, v := range answer.GetVersions() {
				for slot := v.GetArc().GetFrom(); slot < min(v.GetArc().GetTo(), shardmap.Slots); slot++ {
					versions[shardmap.Slot(slot)] = v.GetVersion()
				}
			}
		}
		if len(versions) == shardmap.Slots || clock.Sleep(ctx, versionsPause) != nil {
			return versions
		}
	}
}

// floorsOf estimates the missing versions from the time, and names their shards.
func floorsOf(m *shardmap.Map, versions map[shardmap.Slot]uint64, now uint64) (floors shardmap.PurgeFloors, unavailable []uint64) {
	for slot := range shardmap.Slot(shardmap.Slots) {
		arc := shardmap.Arc{From: slot, To: slot + 1}
		version, known := versions[slot]
		if !known {
			rec, _ := m.Lookup(slot)
			version, unavailable = max(now, m.Purged().Of(arc)), append(unavailable, uint64(rec.Shard))
		}
		if last := len(floors) - 1; last >= 0 && floors[last].Version == version {
			floors[last].Arc.To = arc.To
		} else {
			floors = append(floors, shardmap.PurgeFloor{Arc: arc, Version: version})
		}
	}
	return floors, slices.Compact(unavailable)
}
