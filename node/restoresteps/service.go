package restoresteps

import (
	"context"
	"errors"
	"sync/atomic"
	"time"

	"google.golang.org/protobuf/proto"

	adminv1 "github.com/ringfort/ringfort/api/admin/v1"
	"github.com/ringfort/ringfort/cluster/backup"
	"github.com/ringfort/ringfort/internal/feature"
	"github.com/ringfort/ringfort/internal/kverr"
	"github.com/ringfort/ringfort/node/catalog"
	"github.com/ringfort/ringfort/node/registry"
	"github.com/ringfort/ringfort/raftstore/replica"
	"github.com/ringfort/ringfort/raftstore/state"
	"github.com/ringfort/ringfort/shardmap"
)

const (
	maxMarkBytes   = 100
	maxRecordBytes = 512 << 10
	// The status is read again when it is statusAge old, unless that takes longer than statusTimeout.
	statusAge     = 5 * time.Second
	statusTimeout = 100 * time.Millisecond
)

// Options configure a Service. All fields are required.
type Options struct {
	Map   func() *shardmap.Map
	Lead  func() (catalog.Catalog, error) // fails unless this node leads the system shard
	Clock *backup.Clock
	// NoteRestore tells the recording that a full restore begins or has ended.
	NoteRestore func(ctx context.Context, mark string, done bool) error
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

// session is what a call has read from the system shard.
type session struct {
	system       catalog.Catalog
	mark, stored replica.Value
	record       // without a SharedRestore if there has never been one
}

// marked reports whether the record belongs to the mark that the cluster has now.
func (s *session) marked() bool { return s.SharedRestore != nil && s.Id == s.mark.Version }

func read(ctx context.Context, system catalog.Catalog) (_ *session, err error) {
	s := &session{system: system}
	s.mark, err = system.Get(ctx, registry.RestoringKey())
	if err != nil {
		return nil, err
	}
	s.stored, err = system.Get(ctx, registry.SharedRestoreKey())
	if err != nil || !s.stored.Found {
		return s, err
	}
	s.SharedRestore = new(adminv1.SharedRestore)
	if err := proto.Unmarshal(s.stored.Data, s.SharedRestore); err != nil {
		return nil, kverr.New(kverr.Format, "system shard: the shared restore: %w", err)
	}
	return s, nil
}

// replace writes a key unless it has changed, as it may have if this node lost its leadership in between.
func (s *session) replace(ctx context.Context, key []byte, was replica.Value, value []byte) error {
	op := state.Op{Kind: state.OpPut, Key: key, Value: value, Condition: state.IfAbsent}
	if was.Found {
		op.Condition, op.IfVersion = state.IfVersion, was.Version
	}
	err := s.system.Propose(ctx, []state.Op{op})
	if errors.Is(err, kverr.CondFailed) {
		return kverr.New(kverr.Unavailable, "the restore was changed at the same time; retry")
	}
	return err
}

func (s *session) save(ctx context.Context) error {
	data, err := proto.Marshal(s.SharedRestore)
	if err != nil {
		return err
	}
	if len(data) > maxRecordBytes {
		return kverr.New(kverr.Invalid, "the plan and the results of the restore have %d bytes, the limit is %d", len(data), maxRecordBytes)
	}
	return s.replace(ctx, registry.SharedRestoreKey(), s.stored, data)
}

// call runs do on the current state.
func (v *Service) call(ctx context.Context, do func(*session) error) error {
	system, err := v.o.Lead()
	if err != nil {
		return err
	}
	if err := feature.SharedRestores.Require(v.o.Map().Level()); err != nil {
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

// callOn is call for one restore. If that is complete, do runs only when the mark is gone (BK10).
func (v *Service) callOn(ctx context.Context, id uint64, do func(*session) error) error {
	return v.call(ctx, func(s *session) error {
		if s.SharedRestore == nil || s.Id != id || s.State == running && !s.marked() {
			return kverr.New(kverr.Conflict, "the cluster no longer has the restore that this process has joined; check kvctl cluster status")
		}
		if s.State == complete {
			if err := v.unmark(ctx, s); err != nil {
				return err
			}
		}
		return do(s)
	})
}

// unmark removes the restore's mark, if it is still there. The mark outlasts the note, so a retry completes both.
func (v *Service) unmark(ctx context.Context, s *session) error {
	if s.marked() {
		if err := v.o.NoteRestore(ctx, string(s.mark.Data), true); err != nil {
			return err
		}
		if err := s.replace(ctx, registry.RestoringKey(), s.mark, registry.RestoringEntry("").Value); err != nil {
			return err
		}
		s.mark = replica.Value{}
	}
	return s.system.Publish(ctx)
}

// GetSharedRestore implements adminv1.SharedRestoresServer.
func (v *Service) GetSharedRestore(ctx context.Context, _ *adminv1.GetSharedRestoreRequest) (*adminv1.GetSharedRestoreResponse, error) {
	resp := new(adminv1.GetSharedRestoreResponse)
	return resp, v.call(ctx, func(s *session) error {
		resp.Mark, resp.MarkVersion, resp.Restore = string(s.mark.Data), s.mark.Version, s.SharedRestore
		return nil
	})
}

// BeginSharedRestore implements adminv1.SharedRestoresServer. A mark without a record is left by an ordinary
// restore, a seeding, a promotion or a recovery of the system shard.
func (v *Service) BeginSharedRestore(ctx context.Context, req *adminv1.BeginSharedRestoreRequest) (*adminv1.BeginSharedRestoreResponse, error) {
	mark := req.GetMark()
	if mark == "" || len(mark) > maxMarkBytes {
		return nil, kverr.New(kverr.Invalid, "%.200q is not a backup id", mark)
	}
	return &adminv1.BeginSharedRestoreResponse{}, v.call(ctx, func(s *session) error {
		if s.marked() || s.mark.Version != req.GetMarkVersion() { // BK8
			return nil
		}
		steps, err := newSteps(req.GetPartEnds(), len(s.mark.Data) > 0)
		if err != nil {
			return err
		}
		if err := v.mark(ctx, s, mark); err != nil {
			return err
		}
		s.SharedRestore = &adminv1.SharedRestore{Id: s.mark.Version, State: running, Plan: req.GetPlan(), Steps: steps}
		return s.save(ctx)
	})
}

// mark writes the mark even if the cluster has it, because its new version stops a concurrent MarkRestore.
func (v *Service) mark(ctx context.Context, s *session, mark string) (err error) {
	if has := string(s.mark.Data); has != "" && has != mark {
		return kverr.New(kverr.Conflict, "the cluster has an unfinished restore of backup %s: complete it, or run kvctl backup abandon-restore", has)
	}
	if err := s.replace(ctx, registry.RestoringKey(), s.mark, registry.RestoringEntry(mark).Value); err != nil {
		return err
	}
	s.mark, err = s.system.Get(ctx, registry.RestoringKey())
	if err != nil {
		return err
	}
	if string(s.mark.Data) != mark {
		return kverr.New(kverr.Conflict, "the restore was ended while it began")
	}
	if err := v.o.NoteRestore(ctx, mark, false); err != nil {
		return err
	}
	return s.system.Publish(ctx)
}

// ClaimRestoreStep implements adminv1.SharedRestoresServer.
func (v *Service) ClaimRestoreStep(ctx context.Context, req *adminv1.ClaimRestoreStepRequest) (*adminv1.ClaimRestoreStepResponse, error) {
	resp := new(adminv1.ClaimRestoreStepResponse)
	return resp, v.callOn(ctx, req.GetId(), func(s *session) error {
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
	resp := new(adminv1.ReportRestoreStepResponse)
	return resp, v.callOn(ctx, req.GetId(), func(s *session) error {
		if err := s.report(req); err != nil {
			return err
		}
		resp.LeasedUntilUs, resp.Held = s.Steps[req.GetStep()].LeasedUntilUs, s.held()
		if err := s.save(ctx); err != nil || s.State != complete {
			return err
		}
		return v.unmark(ctx, s)
	})
}

// AbandonSharedRestore implements adminv1.SharedRestoresServer.
func (v *Service) AbandonSharedRestore(ctx context.Context, req *adminv1.AbandonSharedRestoreRequest) (*adminv1.AbandonSharedRestoreResponse, error) {
	resp := new(adminv1.AbandonSharedRestoreResponse)
	return resp, v.callOn(ctx, req.GetId(), func(s *session) error {
		resp.Restore = s.SharedRestore
		if err := s.abandon(req.GetUnmark()); err != nil {
			return err
		}
		if err := s.save(ctx); err != nil || !req.GetUnmark() {
			return err
		}
		return v.unmark(ctx, s)
	})
}

// RefuseIfShared fails if a version of the mark belongs to a shared restore. No other call may change that mark.
func RefuseIfShared(ctx context.Context, system catalog.Catalog, markVersion uint64) error {
	s, err := read(ctx, system)
	if err != nil || s.SharedRestore == nil || s.Id != markVersion {
		return err
	}
	return kverr.New(kverr.Conflict, "several processes share the restore of backup %s: join them with --parts %d, or run kvctl backup abandon-restore; "+
		"both need a kvctl that has --parts", s.mark.Data, s.last())
}
