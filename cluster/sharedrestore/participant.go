package sharedrestore

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"sync"
	"sync/atomic"
	"time"

	"golang.org/x/sync/errgroup"

	adminv1 "github.com/ringfort/ringfort/api/admin/v1"
	"github.com/ringfort/ringfort/cluster/backup/restores"
	"github.com/ringfort/ringfort/internal/clock"
	"github.com/ringfort/ringfort/internal/kverr"
	"github.com/ringfort/ringfort/internal/restoring"
	"github.com/ringfort/ringfort/shardmap"
)

const (
	longestRenewal = 5 * time.Second
	longestLease   = 5 * time.Minute
	// releaseTimeout is how long a process that fails or is interrupted tries to give up its step.
	releaseTimeout = 2 * time.Second
	// pollPerStep spaces the claims of waiting processes, so that their number does not add to the leader's load.
	pollPerStep = 50 * time.Millisecond
	// pollDivisor spaces them further during a long wait, because each is a line of the audit log.
	pollDivisor = 10
)

// ErrExcluded marks the error of a process whose step was taken over, or whose restore has ended.
var ErrExcluded = errors.New("this process has stopped writing")

// Participant is one process of a restore. All fields are required.
type Participant struct {
	Leader Leader
	// Name is shown in the status. No other process may ever have it.
	Name string
	// Restore writes a part, with a client that has its Fence. Like Finish, it gets a context with which the
	// cluster refuses changes to users and settings once the step has been taken over.
	Restore func(context.Context, *Part) (restores.Restored, error)
	// Count returns the number of keys in some slots. It is called concurrently.
	Count func(context.Context, shardmap.Arc) (uint64, error)
	// Finish does what follows the keys. Another process may repeat it. Its result goes to all processes.
	Finish func(context.Context) ([]byte, error)
	// Waiting is told when the process begins to wait for others.
	Waiting func(*adminv1.SharedRestore)
}

// Result describes a complete restore.
type Result struct {
	restores.Restored        // by all processes
	Finished          []byte // from Participant.Finish
	Finisher          string // the Name of the process that returned it
}

// Run takes steps of a restore until it is complete. It succeeds only then.
func (p *Participant) Run(ctx context.Context, id uint64) (Result, error) {
	claim := &adminv1.ClaimRestoreStepRequest{Id: id, Holder: p.Name, LeaseUs: p.leaseUs()}
	var waited time.Duration
	for {
		resp, err := call(ctx, p.Leader, adminv1.SharedRestoresClient.ClaimRestoreStep, claim)
		restore := resp.GetRestore()
		switch {
		case errors.Is(err, kverr.Conflict):
			err = fmt.Errorf("%w: %w", ErrExcluded, err)
		case err != nil:
		case restore.GetState() == adminv1.SharedRestoreState_SHARED_RESTORE_STATE_COMPLETE:
			return resultOf(restore)
		case resp.Step != nil:
			waited = 0
			err = p.take(ctx, restore, resp.GetStep())
		default:
			if waited == 0 {
				p.Waiting(restore)
			}
			pause := min(max(time.Duration(len(restore.GetSteps()))*pollPerStep, waited/pollDivisor), longestRenewal)
			waited += pause
			err = clock.Sleep(ctx, pause)
		}
		if err != nil {
			return Result{}, err
		}
	}
}

func (p *Participant) renewEvery() time.Duration { return min(longestRenewal, p.Leader.Timeout/3) }

// leaseUs outlasts the longest outage of the system shard that a process waits for.
func (p *Participant) leaseUs() uint64 {
	return uint64(min(p.Leader.Timeout+2*p.renewEvery(), longestLease).Microseconds())
}

// lease is a step that this process has claimed.
type lease struct {
	id    uint64 // of the restore
	step  uint32
	fence uint64
	held  atomic.Uint32 // by all processes, as of the last report
}

// take carries out a step that this process has claimed, and reports the outcome.
func (p *Participant) take(ctx context.Context, restore *adminv1.SharedRestore, index uint32) error {
	step, parts := restore.GetSteps()[index], len(restore.GetSteps())-1
	l := &lease{id: restore.GetId(), step: index, fence: step.GetFence()}
	l.held.Store(heldSteps(restore))
	if int(index) == parts {
		return p.takeLast(ctx, restore, l)
	}
	part := &Part{
		Number: int(index) + 1, Of: parts, Slots: slotsOf(step), Resumed: step.GetResumed(), held: &l.held, fence: l.fence,
		install: func(ctx context.Context) error {
			return p.report(ctx, l, &adminv1.ReportRestoreStepRequest{InstallFence: true})
		},
	}
	outcome := &adminv1.ReportRestoreStepRequest{Done: true}
	err := p.whileLeased(ctx, l, func(ctx context.Context) error {
		done, err := p.Restore(ctx, part)
		if err != nil {
			return err
		}
		outcome.Result, err = json.Marshal(done)
		return err
	})
	if err == nil {
		err = p.report(ctx, l, outcome)
	}
	if err != nil && parts > 1 {
		return fmt.Errorf("part %d of %d: %w", part.Number, part.Of, err)
	}
	return err
}

func (p *Participant) takeLast(ctx context.Context, restore *adminv1.SharedRestore, l *lease) error {
	outcome := new(adminv1.ReportRestoreStepRequest)
	err := p.whileLeased(ctx, l, func(ctx context.Context) (err error) {
		outcome.Reopen, err = p.depleted(ctx, restore)
		if err != nil || len(outcome.Reopen) > 0 {
			return err
		}
		outcome.Done = true
		outcome.Result, err = p.Finish(ctx)
		return err
	})
	if err == nil {
		err = p.report(ctx, l, outcome)
	}
	if err == nil && len(outcome.Reopen) > 0 {
		return kverr.New(kverr.Conflict, "a shard has lost restored keys, as it does when it is recovered or recreated; a retry writes them again")
	}
	return err
}

// depleted returns the parts that have fewer keys than were written, as after the recreation of a shard (BK10).
func (p *Participant) depleted(ctx context.Context, restore *adminv1.SharedRestore) (parts []uint32, _ error) {
	var mu sync.Mutex
	counting, ctx := errgroup.WithContext(ctx)
	for i, step := range restore.GetSteps()[:len(restore.GetSteps())-1] {
		counting.Go(func() error {
			done, err := restoredBy(step)
			if err != nil {
				return err
			}
			count, err := p.Count(ctx, slotsOf(step))
			if err == nil && count < uint64(done.Records-done.Expiring) {
				mu.Lock()
				defer mu.Unlock()
				parts = append(parts, uint32(i))
			}
			return err
		})
	}
	err := counting.Wait()
	return parts, err
}

// whileLeased runs work, and cancels it if a renewal fails. If the work fails, the step is given up.
func (p *Participant) whileLeased(ctx context.Context, l *lease, work func(context.Context) error) error {
	working, stop := context.WithCancel(ctx)
	defer stop()
	var renewing sync.WaitGroup
	var failure error
	renewing.Go(func() {
		for clock.Sleep(working, p.renewEvery()) == nil {
			if err := p.report(working, l, new(adminv1.ReportRestoreStepRequest)); err != nil && working.Err() == nil {
				failure = err
				stop()
			}
		}
	})
	err := work(restoring.WithFence(working, l.fence))
	stop()
	renewing.Wait()
	err = cmp.Or(failure, err)
	if err == nil || errors.Is(err, ErrExcluded) {
		return err
	}
	releasing, cancel := context.WithTimeout(context.WithoutCancel(ctx), releaseTimeout)
	defer cancel()
	if refusal := p.report(releasing, l, &adminv1.ReportRestoreStepRequest{Release: true}); errors.Is(refusal, ErrExcluded) {
		return refusal // that is why the work has failed
	}
	return err
}

// report renews a lease, unless the request ends it.
func (p *Participant) report(ctx context.Context, l *lease, req *adminv1.ReportRestoreStepRequest) error {
	req.Id, req.Step = l.id, l.step
	req.Holder, req.LeaseUs = p.Name, p.leaseUs()
	resp, err := call(ctx, p.Leader, adminv1.SharedRestoresClient.ReportRestoreStep, req)
	if errors.Is(err, kverr.Conflict) {
		return fmt.Errorf("%w: %w", ErrExcluded, err)
	}
	if err != nil {
		return fmt.Errorf("report to the leader of the system shard: %w", err)
	}
	l.held.Store(resp.GetHeld())
	return nil
}

func slotsOf(step *adminv1.RestoreStep) shardmap.Arc {
	return shardmap.Arc{From: shardmap.Slot(step.GetFromSlot()), To: shardmap.Slot(step.GetToSlot())}
}

func restoredBy(step *adminv1.RestoreStep) (done restores.Restored, _ error) {
	if err := json.Unmarshal(step.GetResult(), &done); err != nil {
		return done, kverr.New(kverr.Format, "the result of %s for slots %s: %w", step.GetHolder(), slotsOf(step), err)
	}
	return done, nil
}

func resultOf(restore *adminv1.SharedRestore) (Result, error) {
	steps := restore.GetSteps()
	last := steps[len(steps)-1]
	all := Result{Finished: last.GetResult(), Finisher: last.GetHolder()}
	for _, step := range steps[:len(steps)-1] {
		done, err := restoredBy(step)
		if err != nil {
			return Result{}, err
		}
		all.Include(done)
	}
	return all, nil
}
