package applybatch

import (
	"slices"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/raft"

	"github.com/ringfort/ringfort/internal/clock"
	_ "github.com/ringfort/ringfort/internal/testing/racebubble"
)

// replica stands in for Raft and its log. It starts as a follower that has just applied entry 1.
type replica struct {
	*Collector
	*raft.InmemStore
	released atomic.Uint64
	leads    bool
	closing  chan struct{}
}

func newReplica() *replica {
	r := &replica{InmemStore: raft.NewInmemStore(), closing: make(chan struct{})}
	r.Collector = New(Env{Log: r, Now: clock.NewVirtual().Mono, Closing: r.closing,
		Released: func() (uint64, bool) { return r.released.Load(), !r.leads }})
	r.store(1, raft.Log{})
	r.deliver(1)
	return r
}

func (r *replica) BytesAfter(index uint64) (bytes int64) {
	for l := new(raft.Log); r.GetLog(index+1, l) == nil; index++ {
		bytes += int64(len(l.Data))
	}
	return bytes
}

func (r *replica) store(n int, template raft.Log) {
	for range n {
		l := template
		l.Index, _ = r.LastIndex()
		l.Index++
		_ = r.StoreLog(&l)
		r.Stored([]*raft.Log{&l})
	}
}

func (r *replica) deliver(indexes ...uint64) (applied []uint64) {
	var logs []*raft.Log
	for _, index := range indexes {
		logs = append(logs, &raft.Log{Index: index})
	}
	for _, l := range r.Collect(logs) {
		applied = append(applied, l.Index)
	}
	return applied
}

func TestAB1_ABatchHasEachReleasedEntryOnce(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newReplica()
		r.store(7, raft.Log{})
		for _, step := range []struct {
			released        uint64
			delivered, want []uint64
		}{
			{4, []uint64{2}, []uint64{2, 3, 4}},
			{4, []uint64{3}, nil},
			{6, []uint64{4, 5}, []uint64{5, 6}},
			{6, []uint64{6, 7}, []uint64{7}}, // Raft raises its index after it has queued the entries
		} {
			r.released.Store(step.released)
			if got := r.deliver(step.delivered...); !slices.Equal(got, step.want) {
				t.Fatalf("%+v: applied %v", step, got)
			}
		}
		time.AfterFunc(Interval/2, func() {
			r.released.Store(9)
			r.store(1, raft.Log{Type: raft.LogNoop})
		})
		if got := r.deliver(8); len(got) != 1 {
			t.Fatalf("applied %v, which includes an entry of Raft's own", got)
		}
	})
}

func TestAB2_WhatEndsAPause(t *testing.T) {
	for name, event := range map[string]func(*replica){
		"a reader":     func(r *replica) { r.Suspend() },
		"many entries": func(r *replica) { r.store(maxEntries, raft.Log{}) },
		"many bytes":   func(r *replica) { r.store(1, raft.Log{Data: make([]byte, maxBytes)}) },
		"new members":  func(r *replica) { r.store(1, raft.Log{Type: raft.LogConfiguration}) },
		"a stop":       func(r *replica) { close(r.closing) },
	} {
		for _, after := range []time.Duration{0, Interval / 2} {
			synctest.Test(t, func(t *testing.T) {
				r := newReplica()
				r.store(1, raft.Log{})
				time.AfterFunc(after, func() { event(r) })
				synctest.Wait()
				if got := r.pauseBefore(2); got != after {
					t.Errorf("with %s after %s, the pause took %s", name, after, got)
				}
			})
		}
	}
}

func (r *replica) pauseBefore(index uint64) time.Duration {
	began := time.Now()
	r.deliver(index)
	return time.Since(began)
}

func TestAB2_OnlyABusyFollowerWithoutReadersPauses(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r, index := newReplica(), uint64(1)
		expect := func(what string, want time.Duration) {
			r.store(1, raft.Log{})
			index++
			if got := r.pauseBefore(index); got != want {
				t.Errorf("%s paused for %s, want %s", what, got, want)
			}
		}
		r.Suspend()
		expect("a follower with a reader", 0)
		expect("a follower with a recent reader", 0)
		time.Sleep(SuspendFor)
		expect("a quiet follower", 0)
		expect("a busy follower", Interval)
		r.leads = true
		expect("a leader", 0)
	})
}
