package restoresteps

import (
	"slices"
	"time"

	adminv1 "github.com/ringfort/ringfort/api/admin/v1"
	"github.com/ringfort/ringfort/cluster/backup/restores"
	"github.com/ringfort/ringfort/internal/kverr"
	"github.com/ringfort/ringfort/raftstore/state"
	"github.com/ringfort/ringfort/shardmap"
)

const (
	maxLease       = 10 * time.Minute
	maxHolderBytes = 300

	running   = adminv1.SharedRestoreState_SHARED_RESTORE_STATE_RUNNING
	complete  = adminv1.SharedRestoreState_SHARED_RESTORE_STATE_COMPLETE
	abandoned = adminv1.SharedRestoreState_SHARED_RESTORE_STATE_ABANDONED
)

var errAbandoned = kverr.New(kverr.Conflict, "the restore was abandoned; if kvctl backup abandon-restore was interrupted, repeat it")

// record is a shared restore at one moment. Its methods have the rules, and do no I/O.
type record struct {
	*adminv1.SharedRestore
	now time.Time
	// version is that of the stored record. The next fence exceeds it, and so all earlier fences.
	version uint64
}

// newSteps returns the steps for parts with these ends.
func newSteps(slots shardmap.Arc, ends []uint32, resumed bool) (steps []*adminv1.RestoreStep, _ error) {
	if len(ends) > restores.MaxParts {
		return nil, kverr.New(kverr.Invalid, "a restore can have at most %d parts, not %d", restores.MaxParts, len(ends))
	}
	from := uint32(slots.From)
	for _, to := range ends {
		if to <= from {
			return nil, kverr.New(kverr.Invalid, "the part of the restore that begins at slot %d is empty", from)
		}
		steps = append(steps, &adminv1.RestoreStep{FromSlot: from, ToSlot: to, Resumed: resumed})
		from = to
	}
	if from != uint32(slots.To) {
		return nil, kverr.New(kverr.Invalid, "the parts of the restore end at slot %d instead of %d", from, slots.To)
	}
	return append(steps, &adminv1.RestoreStep{}), nil
}

// noteLeases marks the steps that no other process may claim yet.
func (r record) noteLeases() {
	for _, step := range r.GetSteps() {
		step.Held = r.now.Before(time.UnixMicro(step.LeasedUntilUs))
	}
}

func (r record) held() (n uint32) {
	for _, step := range r.Steps {
		if step.Held {
			n++
		}
	}
	return n
}

func (r record) last() int { return len(r.Steps) - 1 }

// claim returns the index of the step that it has leased, or -1.
func (r record) claim(holder string, leaseUs uint64) (int, error) {
	if r.State == abandoned {
		return -1, errAbandoned
	}
	if holder == "" || len(holder) > maxHolderBytes {
		return -1, kverr.New(kverr.Invalid, "the name of the process must have 1 to %d bytes", maxHolderBytes)
	}
	due := r.Steps
	if parts := r.Steps[:r.last()]; slices.ContainsFunc(parts, func(s *adminv1.RestoreStep) bool { return !s.Done }) {
		due = parts // BK10
	}
	i := slices.IndexFunc(due, func(s *adminv1.RestoreStep) bool { return s.Held && s.Holder == holder }) // a repeated call
	if i < 0 {
		i = slices.IndexFunc(due, func(s *adminv1.RestoreStep) bool { return !s.Held && !s.Done })
		if i < 0 {
			return -1, nil
		}
		due[i].Resumed = due[i].Resumed || due[i].Holder != ""
		due[i].Holder = holder
		due[i].Fence = r.version + 1
	}
	return i, r.renew(due[i], leaseUs)
}

func (r record) renew(step *adminv1.RestoreStep, leaseUs uint64) error {
	if leaseUs == 0 || leaseUs > uint64(maxLease.Microseconds()) {
		return kverr.New(kverr.Invalid, "the lease must be longer than 0 and at most %s", maxLease)
	}
	step.LeasedUntilUs = max(step.LeasedUntilUs, r.now.UnixMicro()+int64(leaseUs)) // a clock may go back
	step.Held = true
	return nil
}

// report renews or ends a lease. A lease that has run out is renewed too, unless the step was claimed since.
func (r record) report(req *adminv1.ReportRestoreStepRequest) error {
	if r.State == abandoned {
		return errAbandoned
	}
	i := int(req.GetStep())
	if i > r.last() || req.GetHolder() == "" {
		return kverr.New(kverr.Invalid, "the report names no process, or the restore has no step %d", i)
	}
	step := r.Steps[i]
	switch {
	case step.Holder != req.GetHolder():
		return kverr.New(kverr.Conflict, "the lease was not renewed in time, and %s has taken over the work", step.Holder)
	case step.LeasedUntilUs == 0: // a repeated or delayed call, after the one that has ended the lease
		return nil
	case len(req.GetReopen()) > 0:
		if err := r.reopen(i, req.GetReopen()); err != nil {
			return err
		}
	case req.GetRelease():
	case req.GetDone():
		step.Done, step.Result = true, req.GetResult()
		if i == r.last() {
			r.State = complete
		}
	default:
		return r.renew(step, req.GetLeaseUs())
	}
	step.LeasedUntilUs, step.Held = 0, false
	return nil
}

func (r record) reopen(by int, parts []uint32) error {
	if by != r.last() || int(slices.Max(parts)) >= r.last() {
		return kverr.New(kverr.Invalid, "only the last step of a restore can reopen a part")
	}
	for _, i := range parts {
		r.Steps[i].Done, r.Steps[i].Result = false, nil
	}
	return nil
}

// abandon excludes all holders, and returns the fence that replaces theirs.
func (r record) abandon() (fence uint64, _ error) {
	if r.State == complete {
		return 0, kverr.New(kverr.Conflict, "the restore is complete; nothing was changed")
	}
	r.State = abandoned
	for _, step := range r.Steps {
		step.Fence = r.version + 1
	}
	return r.version + 1, nil
}

// replaceable reports whether a new plan may take the place of this one. Processes that share a restore must
// join it instead.
func (r record) replaceable() bool { return r.State == running && r.last() == 1 }

// fences returns the switch that gives the shards the fence of each part. The record must be stored.
func (r record) fences() state.RestoreSwitch {
	s := state.RestoreSwitch{Epoch: r.version}
	for _, part := range r.Steps[:r.last()] {
		s.Closed = append(s.Closed, state.ClosedSlots{Slots: slotsOf(part), Fence: part.Fence})
	}
	return s
}

// holds reports whether the last claim of some step has this fence.
func (r record) holds(fence uint64) bool {
	return r.State == running && fence != 0 && slices.ContainsFunc(r.Steps, func(s *adminv1.RestoreStep) bool { return s.Fence == fence })
}

func slotsOf(step *adminv1.RestoreStep) shardmap.Arc {
	return shardmap.Arc{From: shardmap.Slot(step.FromSlot), To: shardmap.Slot(step.ToSlot)}
}
