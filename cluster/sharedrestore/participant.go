package sharedrestore

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"sync"
	"time"

	"golang.org/x/sync/errgroup"

	adminv1 "github.com/ringfort/ringfort/api/admin/v1"
	"github.com/ringfort/ringfort/client"
	"github.com/ringfort/ringfort/cluster/backup"
	"github.com/ringfort/ringfort/internal/clock"
	"github.com/ringfort/ringfort/internal/kverr"
	"github.com/ringfort/ringfort/shardmap"
)

const (
	longestRenewal = 5 * time.Second
	// longestLease is also the longest that a client lets a write live.
	longestLease = 5 * time.Minute
	// pollPerStep spaces the claims of waiting processes, so that their number does not add to the leader's load.
	pollPerStep = 50 * time.Millisecond
	// pollDivisor spaces them further during a long wait, because each is a line of the audit log.
	pollDivisor = 10
)

// ErrExcluded marks the error of a process whose step was taken over, or whose restore was abandoned.
var ErrExcluded = errors.New("this process can write no more keys")

// Participant is one process of a shared restore. All fields are required.
type Participant struct {
	Leader Leader
	// Name is shown in the status. No other process may ever have it.
	Name string
	// Restore writes a part, with a client that has its Fence.
	Restore func(context.Context, *Part) (backup.Restored, error)
	// Count returns the number of keys in some slots. It is called concurrently.
	Count func(context.Context, shardmap.Arc) (uint64, error)
	// Finish does what follows the keys. Another process may repeat it. Its result goes to all processes.
	Finish func(context.Context) ([]byte, error)
	// Waiting is told when the process begins to wait for others.
	Waiting func(*adminv1.SharedRestore)
}

// Result describes a complete restore.
type Result struct {
	backup.Restored        // by all processes
	Finished        []byte // from Participant.Finish
	Finisher        string // the Name of the process that returned it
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

// leaseUs leaves every write its whole timeout.
func (p *Participant) leaseUs() uint64 {
	return uint64(min(p.Leader.Timeout+2*p.renewEvery(), longestLease).Microseconds())
}

// take carries out a step that this process has claimed, and reports the outcome.
func (p *Participant) take(ctx context.Context, restore *adminv1.SharedRestore, index uint32) error {
	step, parts := restore.GetSteps()[index], len(restore.GetSteps())-1
	held := new(lease)
	held.untilUs.Store(step.GetLeasedUntilUs())
	held.held.Store(heldSteps(restore))
	renewal := &adminv1.ReportRestoreStepRequest{Id: restore.GetId(), Holder: p.Name, Step: index, LeaseUs: p.leaseUs()}
	outcome := &adminv1.ReportRestoreStepRequest{Id: restore.GetId(), Holder: p.Name, Step: index}
	if int(index) == parts {
		return p.takeLast(ctx, restore, held, renewal, outcome)
	}
	part := &Part{Number: int(index) + 1, Of: parts, Slots: slotsOf(step), Resumed: step.GetResumed(), lease: held}
	err := p.whileLeased(ctx, held, renewal, func(ctx context.Context) error {
		done, err := p.Restore(ctx, part)
		if errors.Is(err, client.ErrExpired) {
			return fmt.Errorf("a write outlasted the lease, or its shard's time is far ahead of the nodes' clocks: %w", err)
		}
		if err != nil {
			return err
		}
		outcome.Done = true
		outcome.Result, err = json.Marshal(done)
		return err
	})
	if err == nil {
		err = p.report(ctx, held, outcome)
	}
	if err != nil {
		return fmt.Errorf("part %d of %d: %w", part.Number, part.Of, err)
	}
	return nil
}

func (p *Participant) takeLast(ctx context.Context, restore *adminv1.SharedRestore, held *lease, renewal, outcome *adminv1.ReportRestoreStepRequest) error {
	finishing := false
	err := p.whileLeased(ctx, held, renewal, func(ctx context.Context) (err error) {
		outcome.Reopen, err = p.depleted(ctx, restore)
		if err != nil || len(outcome.Reopen) > 0 {
			return err
		}
		finishing, outcome.Done = true, true
		outcome.Result, err = p.Finish(ctx)
		return err
	})
	if err == nil {
		err = p.report(ctx, held, outcome)
	}
	if finishing && errors.Is(err, ErrExcluded) {
		return fmt.Errorf("%w; it may have restored users and settings since, so repeat any later change to them", err)
	}
	if err == nil && len(outcome.Reopen) > 0 {
		return kverr.New(kverr.Conflict, "keys were deleted from %d finished parts, which must be restored again: "+
			"stop the client that deletes keys until the restore is complete", len(outcome.Reopen))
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

// whileLeased runs work, and cancels it if a renewal fails.
func (p *Participant) whileLeased(ctx context.Context, held *lease, renewal *adminv1.ReportRestoreStepRequest, work func(context.Context) error) error {
	working, stop := context.WithCancel(ctx)
	defer stop()
	var renewing sync.WaitGroup
	var failure error
	renewing.Go(func() {
		for clock.Sleep(working, p.renewEvery()) == nil {
			if err := p.report(working, held, renewal); err != nil && working.Err() == nil {
				failure = err
				stop()
			}
		}
	})
	err := work(working)
	stop()
	renewing.Wait()
	err = cmp.Or(failure, err)
	if err != nil && ctx.Err() == nil && !errors.Is(err, ErrExcluded) { // after a pause, calls merely time out
		asking, cancel := context.WithTimeout(ctx, attemptTimeout)
		defer cancel()
		if refusal := p.report(asking, held, renewal); errors.Is(refusal, ErrExcluded) {
			return refusal
		}
	}
	return err
}

func (p *Participant) report(ctx context.Context, held *lease, req *adminv1.ReportRestoreStepRequest) error {
	resp, err := call(ctx, p.Leader, adminv1.SharedRestoresClient.ReportRestoreStep, req)
	if errors.Is(err, kverr.Conflict) {
		return fmt.Errorf("%w: %w", ErrExcluded, err)
	}
	if err != nil {
		return fmt.Errorf("report to the leader of the system shard: %w", err)
	}
	held.untilUs.Store(resp.GetLeasedUntilUs())
	held.held.Store(resp.GetHeld())
	return nil
}

func slotsOf(step *adminv1.RestoreStep) shardmap.Arc {
	return shardmap.Arc{From: shardmap.Slot(step.GetFromSlot()), To: shardmap.Slot(step.GetToSlot())}
}

func restoredBy(step *adminv1.RestoreStep) (done backup.Restored, _ error) {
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
