package ephemeral

import (
	"errors"
	"fmt"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	_ "github.com/ringfort/ringfort/internal/testing/racebubble"
	"github.com/ringfort/ringfort/raftstore/state"
	"github.com/ringfort/ringfort/raftstore/state/replica"
	"github.com/ringfort/ringfort/raftstore/txn/locks"
	"github.com/ringfort/ringfort/shardmap"
)

const ttl = 10 * time.Second

var someone = state.KeyOwner{ID: [16]byte{1}}

// fakeShard is a replica with a manual clock. It applies evictions at once.
type fakeShard struct {
	*Table
	t         *testing.T
	now       time.Duration
	serving   uint64
	onConfirm func() error
	stored    map[string]*state.Registration
	locks     *locks.Table
	proposals int
}

// newShard returns a leader on which someone has just registered n keys.
func newShard(t *testing.T, n int) *fakeShard {
	s := &fakeShard{t: t, onConfirm: func() error { return nil }, stored: make(map[string]*state.Registration)}
	s.Table = NewRegistry(func() time.Duration { return s.now }).NewTable(s)
	s.locks = locks.NewMonitor(s.registry.clock, nil).NewTable(func() bool { return true })
	s.lead(1)
	for i := range n {
		r := &state.Registration{Key: fmt.Sprint(i), Owner: someone, TTL: ttl, Version: 1}
		s.stored[r.Key] = r
		s.Update([]state.RegistrationChange{{Registration: r}})
	}
	return s
}

func (s *fakeShard) ServingTerm() uint64 { return s.serving }
func (s *fakeShard) Locks() *locks.Table { return s.locks }
func (s *fakeShard) Get(r *replica.Read) { r.Done(nil, 0, s.onConfirm()) }

func (s *fakeShard) Propose(w *replica.Write) {
	s.proposals++
	for _, op := range w.Ops {
		s.Update([]state.RegistrationChange{{Registration: s.stored[string(op.Key)], Ended: true}})
	}
	w.Done(slices.Repeat([]state.Result{{Verdict: state.Applied, Version: 2}}, len(w.Ops)), 2, nil)
}

func (s *fakeShard) lead(term uint64) {
	s.serving = term
	s.LeadershipChanged()
}

// pass does what Run would do in that time, and then checks the number of keys.
func (s *fakeShard) pass(d time.Duration, wantKeys int) {
	s.t.Helper()
	for end := s.now + d; s.now < end; {
		s.now += checkEvery
		for s.registry.check(); len(s.registry.wake) > 0; s.registry.check() {
			<-s.registry.wake
		}
	}
	if s.keys != wantKeys {
		s.t.Fatalf("%d keys at %v, want %d", s.keys, s.now, wantKeys)
	}
}

func TestSilentOwnerLosesAllKeysAtOnce(t *testing.T) {
	s := newShard(t, 10_000)
	for range 10 {
		s.pass(ttl-checkEvery, 10_000)
		s.registry.KeepAlive(someone)
	}
	s.pass(ttl-checkEvery, 10_000)
	s.pass(checkEvery, 0)
	if r := s.registry; s.proposals != 20 || len(r.owners)+len(r.watched) != 0 {
		t.Errorf("%d proposals, %d owners, %d watched tables", s.proposals, len(r.owners), len(r.watched))
	}
}

// The number of proposals depends on the keys and not on their owners, and no batch waits for the next
// check.
func TestManySilentOwnersLoseTheirKeysAtOnce(t *testing.T) {
	s := newShard(t, 0)
	for i := range 10_000 {
		r := &state.Registration{Key: fmt.Sprint(i), Owner: state.KeyOwner{User: state.Owner(i / 10)}, TTL: ttl, Version: 1}
		s.stored[r.Key] = r
		s.Update([]state.RegistrationChange{{Registration: r}})
	}
	s.pass(ttl-checkEvery, 10_000)
	s.pass(checkEvery, 0)
	if stats := s.registry.Stats(); s.proposals != 20 || stats != (Stats{Expired: 10_000}) {
		t.Errorf("%d proposals, %+v", s.proposals, stats)
	}
}

func TestLockedKeyIsNotProposedUntilItIsUnlocked(t *testing.T) {
	s := newShard(t, 3)
	intents := []*state.Intent{{Txn: state.Txn{Then: []state.Op{{Kind: state.OpPut, Key: []byte("1")}}}}}
	s.locks.Update(state.LockChanges{Locked: intents}, func() {})
	s.pass(3*ttl, 1)
	if s.proposals != 1 {
		t.Errorf("%d proposals, want one for the other keys", s.proposals)
	}
	s.locks.Update(state.LockChanges{Unlocked: intents}, func() {})
	s.pass(checkEvery, 0)
}

func TestEK4_AQueuedEvictionNeedsContinuedSilence(t *testing.T) {
	for _, row := range []struct {
		meanwhile func(*fakeShard)
		wantKeys  int
	}{
		{func(*fakeShard) {}, 0},
		{func(s *fakeShard) { s.registry.KeepAlive(someone) }, 1},
		{func(s *fakeShard) { s.lead(2) }, 1},
		{func(s *fakeShard) { s.now += time.Minute }, 1},
	} {
		synctest.Test(t, func(t *testing.T) {
			s := newShard(t, 1)
			intents := []*state.Intent{{Txn: state.Txn{Then: []state.Op{{Kind: state.OpGet, Key: []byte("0")}}}}}
			s.locks.Update(state.LockChanges{Locked: intents}, func() {})
			s.pass(ttl, 1)
			row.meanwhile(s)
			s.locks.Update(state.LockChanges{Unlocked: intents}, func() {})
			s.pass(0, row.wantKeys)
		})
	}
}

func TestEK3_TimersRestart(t *testing.T) {
	for name, interrupt := range map[string]func(*fakeShard){
		"leadership": func(s *fakeShard) { s.lead(0); s.pass(time.Minute, 1); s.lead(2) },
		"split": func(s *fakeShard) {
			s.Replace(shardmap.Arc{To: 1}, slices.Values([]*state.Registration{s.stored["0"]}))
		},
		"pause": func(s *fakeShard) { s.now += time.Minute },
		"refusal": func(s *fakeShard) {
			s.registry.HoldWhile(func() bool { return true })
			s.pass(time.Minute, 1)
			s.registry.HoldWhile(nil)
		},
	} {
		t.Run(name, func(t *testing.T) {
			s := newShard(t, 1)
			s.pass(ttl-checkEvery, 1)
			interrupt(s)
			s.pass(ttl-checkEvery, 1)
			s.pass(2*checkEvery, 0)
		})
	}
}

func TestAnotherShardsReloadDoesNotRenewAnOwner(t *testing.T) {
	s := newShard(t, 1)
	s.pass(ttl-checkEvery, 1)
	other := s.registry.NewTable(&fakeShard{})
	other.Replace(shardmap.Arc{To: 1}, slices.Values([]*state.Registration{{Key: "other", Owner: someone, TTL: ttl}}))
	s.pass(checkEvery, 0)
}

func TestEK3_ReloadedKeysOfAnOwnerThatWasNeverHeardGetTheirWholeTTL(t *testing.T) {
	for name, follows := range map[string]bool{"leader": false, "follower": true} {
		t.Run(name, func(t *testing.T) {
			s := newShard(t, 0)
			s.pass(time.Minute, 0)
			s.stored["0"] = &state.Registration{Key: "0", Owner: someone, TTL: ttl, Version: 1}
			if follows {
				s.lead(0)
			}
			s.Replace(shardmap.Arc{To: 1}, slices.Values([]*state.Registration{s.stored["0"]}))
			if follows {
				s.pass(time.Minute, 1)
				s.lead(2)
			}
			s.pass(ttl-checkEvery, 1)
			s.pass(checkEvery, 0)
		})
	}
}

func TestEK4_EvictionNeedsAQuorumAndContinuedSilence(t *testing.T) {
	for name, meanwhile := range map[string]func(*fakeShard) error{
		"no quorum":  func(*fakeShard) error { return errors.New("no quorum") },
		"keep-alive": func(s *fakeShard) error { s.registry.KeepAlive(someone); return nil },
		"pause":      func(s *fakeShard) error { s.now += time.Minute; return nil },
	} {
		t.Run(name, func(t *testing.T) {
			s := newShard(t, 1)
			s.onConfirm = func() error { return meanwhile(s) }
			s.pass(ttl, 1)
			s.onConfirm = func() error { return nil }
			s.pass(ttl-checkEvery, 1)
			s.pass(checkEvery, 0)
		})
	}
}

func TestFrequentLeaderChangesKeepOnlyLiveKeys(t *testing.T) {
	s := newShard(t, 1)
	change := func(wantKeys int) {
		s.lead(s.serving + 1)
		s.pass(ttl/2, wantKeys)
	}
	for range 20 {
		change(1)
		s.registry.KeepAlive(someone)
	}
	for range 4 {
		change(1)
	}
	change(0)
}

func TestEK5_AnotherUserCannotRenew(t *testing.T) {
	s, stranger := newShard(t, 1), state.KeyOwner{User: 7, ID: someone.ID}
	s.pass(ttl/2, 1)
	if summary := s.registry.KeepAlive(stranger); summary.Keys != 0 || len(s.registry.owners) != 1 {
		t.Errorf("%+v, %d owners", summary, len(s.registry.owners))
	}
	s.pass(ttl/2, 0)
}

func TestStoppingNodeEvictsNothing(t *testing.T) {
	s := newShard(t, 1)
	s.registry.Suspend()
	s.pass(2*ttl, 1)
}

// After a restart, a merge stops the right replica and then applies the rest of its log.
func TestAClosedTableIgnoresReplayedEntries(t *testing.T) {
	s := newShard(t, 0)
	key := &state.Registration{Key: "k", TTL: time.Minute}
	s.Update([]state.RegistrationChange{{Registration: key}})
	s.Close()
	s.Update([]state.RegistrationChange{{Registration: key, Ended: true}})
	s.Replace(shardmap.Arc{To: shardmap.Slots}, slices.Values([]*state.Registration{key}))
	if owners := s.registry.owners; len(owners) != 0 {
		t.Errorf("the registry still has %d owners", len(owners))
	}
}
