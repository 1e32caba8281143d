package restoresteps

import (
	"context"
	"log/slog"
	"sync/atomic"
	"time"

	"google.golang.org/grpc"

	adminv1 "github.com/ringfort/ringfort/api/admin/v1"
	"github.com/ringfort/ringfort/cluster/backup"
	"github.com/ringfort/ringfort/internal/kverr"
	"github.com/ringfort/ringfort/internal/restoring"
	"github.com/ringfort/ringfort/node/control/catalog"
	"github.com/ringfort/ringfort/raftstore/state"
	"github.com/ringfort/ringfort/shardmap"
)

// The status is read again when it is statusAge old, unless that takes longer than statusTimeout.
const (
	statusAge     = 5 * time.Second
	statusTimeout = 100 * time.Millisecond
)

var (
	errNotEmpty = kverr.New(kverr.Conflict, "the cluster is not empty, so nothing was restored: stop the applications that write to it")
	errEnded    = kverr.New(kverr.Conflict, "the restore that this process has joined has ended, or another command has taken it over")
)

// Shards reaches the leaders of the data shards.
type Shards interface {
	// Switch returns when the shards of some slots have applied a switch or a later one.
	Switch(context.Context, shardmap.Arc, state.RestoreSwitch) error
	// Empty reports whether no shard has a key or a prepared transaction.
	Empty(context.Context) (bool, error)
}

// Options configure a Service. All fields are required.
type Options struct {
	Map    func() *shardmap.Map
	Lead   func() (catalog.Catalog, error) // fails unless this node leads the system shard
	Clock  *backup.Clock
	Shards Shards
	// NoteRestore tells the recording that a full restore begins or has ended.
	NoteRestore func(ctx context.Context, mark string, done bool) error
	Logger      *slog.Logger
}

// Service implements adminv1.SharedRestoresServer.
type Service struct {
	adminv1.UnimplementedSharedRestoresServer

	o     Options
	turn  chan struct{} // full during a call, which reads and writes two keys
	known atomic.Pointer[record]
}

// New returns a service.
func New(o Options) *Service { return &Service{o: o, turn: make(chan struct{}, 1)} }

// call runs do on the current state.
func (v *Service) call(ctx context.Context, do func(*session) error) error {
	system, err := v.o.Lead()
	if err != nil {
		return err
	}
	v.o.Clock.Sync(ctx)
	select {
	case v.turn <- struct{}{}:
		defer func() { <-v.turn }()
	case <-ctx.Done():
		return kverr.New(kverr.Deadline, "wait for other calls of the restore: %w", ctx.Err())
	}
	s, err := read(ctx, system)
	if err != nil {
		return err
	}
	s.now = v.o.Clock.Now()
	s.noteLeases()
	if err := do(s); err != nil {
		return err
	}
	v.remember(s)
	return nil
}

// callOn is call for one restore.
func (v *Service) callOn(ctx context.Context, id uint64, do func(*session) error) error {
	if err := restoring.RequireMigrated(v.o.Map()); err != nil {
		return err
	}
	return v.call(ctx, func(s *session) error {
		if err := v.settle(ctx, s, id); err != nil {
			return err
		}
		return do(s)
	})
}

// settle fails unless the record is that of a restore. If that is complete, it removes the mark (BK10).
func (v *Service) settle(ctx context.Context, s *session, id uint64) error {
	if id == 0 || s.GetId() != id || s.State == running && !s.marked() {
		return errEnded
	}
	if s.State == complete {
		return v.unmark(ctx, s)
	}
	return nil
}

// unmark removes the restore's mark, if it is still there. The mark outlasts the note, so a retry completes both.
func (v *Service) unmark(ctx context.Context, s *session) error {
	if s.marked() {
		mark := string(s.mark.Data)
		if err := v.note(ctx, mark, true); err != nil {
			return err
		}
		if err := s.setMark(ctx, ""); err != nil {
			return err
		}
		v.o.Logger.Info("a restore has ended", "backup", mark, "complete", s.State == complete)
	}
	return s.system.Publish(ctx)
}

// note leaves out a recreated shard, because a standby has kept the keys of the lost one.
func (v *Service) note(ctx context.Context, mark string, done bool) error {
	if !restoring.IsFull(mark) {
		return nil
	}
	return v.o.NoteRestore(ctx, mark, done)
}

// GetSharedRestore implements adminv1.SharedRestoresServer.
func (v *Service) GetSharedRestore(ctx context.Context, _ *adminv1.GetSharedRestoreRequest) (*adminv1.GetSharedRestoreResponse, error) {
	resp := new(adminv1.GetSharedRestoreResponse)
	return resp, v.call(ctx, func(s *session) error {
		resp.Mark, resp.MarkVersion, resp.Restore = string(s.mark.Data), s.mark.Version, s.SharedRestore
		return nil
	})
}

// BeginSharedRestore implements adminv1.SharedRestoresServer. A mark without a record is left by a seeding,
// a recreation, a promotion or a recovery of the system shard.
func (v *Service) BeginSharedRestore(ctx context.Context, req *adminv1.BeginSharedRestoreRequest) (*adminv1.BeginSharedRestoreResponse, error) {
	if err := restoring.RequireMigrated(v.o.Map()); err != nil {
		return nil, err
	}
	if err := restoring.Check(req.GetMark()); err != nil {
		return nil, err
	}
	return &adminv1.BeginSharedRestoreResponse{}, v.call(ctx, func(s *session) error {
		if s.mark.Version != req.GetMarkVersion() || s.marked() && !s.replaceable() { // BK8
			return nil
		}
		return v.begin(ctx, s, req)
	})
}

func (v *Service) begin(ctx context.Context, s *session, req *adminv1.BeginSharedRestoreRequest) error {
	mark, has := req.GetMark(), string(s.mark.Data)
	if has != "" && has != mark {
		return kverr.New(kverr.Conflict, "the cluster has an unfinished restore of backup %s: complete it, or run kvctl backup abandon-restore", has)
	}
	unchecked := has == "" || s.GetUnchecked() && restoring.IsFull(has)
	steps, err := newSteps(restoring.Slots(mark), req.GetPartEnds(), !unchecked)
	if err != nil {
		return err
	}
	if has == "" {
		if err := v.prepare(ctx, s); err != nil {
			return err
		}
	}
	// Even a mark that the cluster has is written again, because its new version excludes earlier processes.
	if err := s.setMark(ctx, mark); err != nil {
		return err
	}
	if err := v.note(ctx, mark, false); err != nil {
		return err
	}
	if err := s.system.Publish(ctx); err != nil {
		return err
	}
	v.o.Logger.Info("restoring a backup", "backup", mark)
	s.SharedRestore = &adminv1.SharedRestore{Id: s.mark.Version, State: running, Plan: req.GetPlan(), Steps: steps, Unchecked: unchecked}
	return s.save(ctx)
}

// prepare precedes the first mark of a full restore. It keeps a mistake from closing a cluster that is in
// use, and stores that the keys are unchecked, in case this node fails before it has stored the plan.
func (v *Service) prepare(ctx context.Context, s *session) error {
	empty, err := v.o.Shards.Empty(ctx)
	if err != nil {
		return err
	}
	if !empty {
		return errNotEmpty
	}
	s.SharedRestore = &adminv1.SharedRestore{Unchecked: true}
	return s.save(ctx)
}

// check closes all shards, and ends the restore if one of them has taken a write before that (BK11).
func (v *Service) check(ctx context.Context, s *session) error {
	if err := v.o.Shards.Switch(ctx, s.slots(), s.fences()); err != nil {
		return err
	}
	empty, err := v.o.Shards.Empty(ctx)
	if err != nil {
		return err
	}
	s.Unchecked = false
	if empty {
		return s.save(ctx)
	}
	if err := v.unmark(ctx, s); err != nil { // first, so that no failure leaves a checked restore of these keys
		return err
	}
	if err := s.save(ctx); err != nil {
		return err
	}
	return errNotEmpty
}

// ClaimRestoreStep implements adminv1.SharedRestoresServer.
func (v *Service) ClaimRestoreStep(ctx context.Context, req *adminv1.ClaimRestoreStepRequest) (*adminv1.ClaimRestoreStepResponse, error) {
	resp := new(adminv1.ClaimRestoreStepResponse)
	return resp, v.callOn(ctx, req.GetId(), func(s *session) error {
		if s.Unchecked && s.State == running {
			if err := v.check(ctx, s); err != nil {
				return err
			}
		}
		resp.Restore = s.SharedRestore
		step, err := s.claim(req.GetHolder(), req.GetLeaseUs())
		if err != nil || step < 0 {
			return err
		}
		resp.Step = new(uint32(step))
		return s.save(ctx)
	})
}

// ReportRestoreStep implements adminv1.SharedRestoresServer.
func (v *Service) ReportRestoreStep(ctx context.Context, req *adminv1.ReportRestoreStepRequest) (*adminv1.ReportRestoreStepResponse, error) {
	var stored record
	err := v.callOn(ctx, req.GetId(), func(s *session) error {
		if err := s.report(req); err != nil {
			return err
		}
		if err := s.save(ctx); err != nil {
			return err
		}
		stored = s.record
		if s.State != complete {
			return nil
		}
		return v.unmark(ctx, s)
	})
	if err != nil {
		return nil, err
	}
	step := stored.Steps[req.GetStep()]
	if req.GetInstallFence() && stored.State == running { // outside the turn, so that a slow shard delays no renewals
		err = v.o.Shards.Switch(ctx, slotsOf(step), stored.fences())
	}
	return &adminv1.ReportRestoreStepResponse{LeasedUntilUs: step.LeasedUntilUs, Held: stored.held()}, err
}

// AbandonSharedRestore implements adminv1.SharedRestoresServer.
func (v *Service) AbandonSharedRestore(ctx context.Context, req *adminv1.AbandonSharedRestoreRequest) (*adminv1.AbandonSharedRestoreResponse, error) {
	if err := restoring.RequireMigrated(v.o.Map()); err != nil && req.GetInstallFence() {
		return nil, err
	}
	resp := new(adminv1.AbandonSharedRestoreResponse)
	return resp, v.call(ctx, func(s *session) (err error) {
		if slots := s.slots(); slots.Valid() && s.mark.Version == req.GetId() && !s.marked() {
			part := &adminv1.RestoreStep{FromSlot: uint32(slots.From), ToSlot: uint32(slots.To)}
			s.SharedRestore = &adminv1.SharedRestore{Id: s.mark.Version, State: running, Steps: []*adminv1.RestoreStep{part, {}}}
		}
		if err := v.settle(ctx, s, req.GetId()); err != nil {
			return err
		}
		resp.Restore = s.SharedRestore
		s.Unchecked = false
		resp.Fence, err = s.abandon()
		if err != nil {
			return err
		}
		if err := s.save(ctx); err != nil {
			return err
		}
		switch {
		case req.GetUnmark():
			return v.unmark(ctx, s)
		case !s.marked():
			return errEnded
		case req.GetInstallFence():
			return v.o.Shards.Switch(ctx, s.slots(), s.fences())
		}
		return nil
	})
}

// fencedMethods are those with which a step changes the system shard.
var fencedMethods = map[string]bool{
	adminv1.Admin_SetAccess_FullMethodName:     true,
	adminv1.Settings_SetSetting_FullMethodName: true,
	adminv1.Quotas_SetQuota_FullMethodName:     true,
}

// CheckFence is a gRPC interceptor. It lets a restore change users, settings and quotas only while it holds
// its step, which nobody can claim until the call has ended (BK9).
func (v *Service) CheckFence(ctx context.Context, req any, call *grpc.UnaryServerInfo, answer grpc.UnaryHandler) (resp any, _ error) {
	if !fencedMethods[call.FullMethod] {
		return answer(ctx, req)
	}
	fence, fenced := restoring.FenceOf(ctx)
	if !fenced {
		return answer(ctx, req)
	}
	err := v.call(ctx, func(s *session) (err error) {
		if !s.marked() || !s.holds(fence) {
			return errEnded
		}
		resp, err = answer(ctx, req)
		return err
	})
	return resp, err
}
