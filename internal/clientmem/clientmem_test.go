package clientmem

import (
	"errors"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	_ "github.com/ringfort/ringfort/internal/testing/racebubble"
)

const (
	mib   = 1 << 20
	limit = 64 * mib
)

var errFull = errors.New("full")

func newPool() *Pool { return NewPool(limit, func() error { return errFull }) }

func TestCM2GreedyAccountsLeaveTheHeadroom(t *testing.T) {
	p := newPool()
	var accounts []*Account
	for range 500 {
		a := p.NewAccount()
		for size := 4 * mib; size > 0; size /= 2 {
			for a.Reserve(size) == nil {
			}
		}
		accounts = append(accounts, a)
	}
	if first := accounts[0].held; first > limit/8 || first < limit/10 {
		t.Errorf("the first account took %d bytes", first)
	}
	if used := p.InUse(); used > limit*3/4 || used < limit/2 {
		t.Errorf("the accounts took %d bytes", used)
	}
	if err := p.NewAccount().Reserve(Allowance); err != nil || !p.Hold(Allowance, 0) || p.Hold(mib, 0) {
		t.Errorf("only small holders must be admitted: %v", err)
	}
	if !p.Reserve(15*mib, 0) || p.Reserve(2*mib, 0) {
		t.Error("requests must be admitted up to the limit, and no further")
	}
	if err := accounts[0].Admit(); err != errFull {
		t.Errorf("work with a result of unknown size got %v", err)
	}
	p.Adjust(-15*mib - Allowance)
	for _, a := range accounts {
		a.Release()
	}
	if p.InUse() != 0 {
		t.Errorf("%d bytes are left", p.InUse())
	}
}

func TestAnAccountIsChargedBeyondItsAllowance(t *testing.T) {
	p := newPool()
	a := p.NewAccount()
	for i, step := range []struct {
		do   func() error
		err  error
		want int
	}{
		{func() error { return a.Reserve(Allowance) }, nil, 0},
		{func() error { return a.Reserve(1) }, nil, Allowance + chargeUnit},
		{func() error { return a.Cover(mib) }, nil, mib},
		{func() error { return a.Cover(1) }, nil, mib},
		{func() error { return a.Reserve(limit / 8) }, errFull, mib},
		{func() error { a.Adjust(limit); return nil }, nil, limit + mib},
		{func() error { a.Adjust(1 - limit - mib); return nil }, nil, 0},
	} {
		if err := step.do(); err != step.err || p.InUse() != step.want {
			t.Fatalf("step %d: %d bytes are charged, want %d; error: %v", i, p.InUse(), step.want, err)
		}
	}
}

func TestCM3WhenAClientIsEvicted(t *testing.T) {
	const never = 2 * MaxWait
	stall := func(*Wait) { time.Sleep(Lag / 5) }
	for name, c := range map[string]struct {
		others, held, backlog int
		step                  func(*Wait) // follows each Begin
		want                  time.Duration
	}{
		"memory is plentiful":      {limit / 4, mib, 0, stall, MaxWait},
		"memory is scarce":         {limit / 2, mib, 0, stall, ScarceWait},
		"the pool is overdrawn":    {limit, mib, 0, stall, Lag},
		"the backlog fits":         {limit / 2, 0, mib, stall, ScarceWait},
		"the backlog does not fit": {limit * 3 / 4, 0, mib, stall, Lag},
		"within the allowance":     {limit + 1, Allowance, 0, stall, never},
		"it reads slowly":          {limit / 2, mib, 0, func(w *Wait) { time.Sleep(Lag * 3 / 10); w.End() }, ScarceWait},
		"it keeps catching up":     {limit / 2, mib, 0, func(w *Wait) { time.Sleep(ScarceWait - Lag); w.Reset() }, never},
		"the node takes the time":  {limit, mib, 0, func(w *Wait) { w.End(); time.Sleep(time.Minute) }, never},
	} {
		synctest.Test(t, func(t *testing.T) {
			p, start := newPool(), time.Now()
			a := p.NewAccount()
			p.Adjust(c.others)
			a.Adjust(c.held)
			var evicted atomic.Int64
			w := p.NewWait(func() { evicted.CompareAndSwap(0, int64(time.Since(start))) }, a)
			w.Backlog = c.backlog
			for evicted.Load() == 0 && time.Since(start) < never {
				w.Begin()
				c.step(w)
			}
			w.End()
			a.Release()
			if got := time.Duration(evicted.Load()); got != c.want%never || p.InUse() != c.others {
				t.Errorf("%s: evicted after %v, want %v; %d bytes are left", name, got, c.want%never, p.InUse()-c.others)
			}
		})
	}
}

func TestCM1ConcurrentAccountsStayWithinTheLimit(t *testing.T) {
	p := newPool()
	var granted atomic.Int64
	var running sync.WaitGroup
	for range 32 {
		a := p.NewAccount()
		for range 2 {
			running.Go(func() {
				for a.Reserve(5000) == nil {
					granted.Add(5000)
				}
			})
		}
	}
	if running.Wait(); granted.Load() > int64(p.InUse()+32*Allowance) || p.InUse() > limit*3/4 {
		t.Errorf("%d bytes were granted and %d charged", granted.Load(), p.InUse())
	}
}
