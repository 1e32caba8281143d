package kvserver

import (
	"testing"
	"time"

	kvv1 "github.com/ringfort/ringfort/api/kv/v1"
	"github.com/ringfort/ringfort/internal/clock"
	"github.com/ringfort/ringfort/internal/kverr"
	"github.com/ringfort/ringfort/raftstore/state"
	"github.com/ringfort/ringfort/raftstore/state/replica"
)

func explained(op *kvv1.Operation) *kvv1.Operation {
	op.Explain = true
	return op
}

func TestOnlyOperationsThatAskAreExplained(t *testing.T) {
	inBubble(t, nil, func(e *env) {
		ops := []*kvv1.Operation{
			put(1, "a", "v"), explained(put(2, "a", "v")), explained(get(3, "a")), get(4, "a"), explained(get(5, "")), get(6, ""),
		}
		answers := e.open().do(ops...)
		for _, op := range ops {
			if a := answers[op.Id]; (a.Timing != nil) != op.Explain {
				t.Errorf("%v was answered with %v", op, a)
			}
		}
	})
}

func TestTheRequestForTimingFollowsItsWriteOutOfABatch(t *testing.T) {
	b := &writeBatch{batch: batch{server: &Server{}, answers: make([]kvv1.Answer, 2)}, write: replica.Write{Ops: make([]state.Op, 2)}}
	b.prepare(0, explained(put(1, "a", "v")))
	b.prepare(1, put(2, "b", "v"))
	if b.single(0, 0, replica.Blocked).answers[0].Timing != timingWanted || b.single(1, 0, replica.Blocked).answers[0].Timing != nil {
		t.Error("only the first write has asked for its timing")
	}
}

func TestStagesAddUpDespiteRounding(t *testing.T) {
	const d = 1900 * time.Nanosecond
	pb := Timing{Stages: replica.Stages{Queue: d, Sync: d, Quorum: d, Apply: d}}.Proto()
	if pb.TotalUs != 7 || pb.LeaseUs != 0 || pb.QueueUs+pb.SyncUs+pb.QuorumUs+pb.ApplyUs != 7 {
		t.Error(pb)
	}
}

// keptRequests is a SlowLog with a threshold of one second.
type keptRequests []SlowRequest

func (*keptRequests) IsSlow(took time.Duration) bool { return took >= time.Second }

func (k *keptRequests) Add(r SlowRequest) { *k = append(*k, r) }

func TestOperationsThatWaitedInVainForRoomAreLogged(t *testing.T) {
	var all keptRequests
	s := &Server{opts: Options{SlowLog: &all, Clock: clock.NewVirtual(), Shards: &fakeShards{}}}
	in := requestBatch{ops: []*kvv1.Operation{get(1, "denied"), put(2, "first", "v"), put(3, "second", "v")}}
	answers := make([]kvv1.Answer, 3)
	for i, kind := range []kverr.Kind{kverr.Denied, kverr.Overloaded, kverr.Overloaded} {
		answers[i].Error = &kvv1.Error{Kind: kvv1.ErrorKind(kind)}
	}
	for _, took := range []time.Duration{time.Millisecond, 2 * time.Second} {
		s.reportRefused([]refusal{{index: 0}, {index: 1}, {index: 2}}, answers, in, took)
	}
	if len(all) != 1 || string(all[0].Key) != "first" || all[0].Operations != 2 || all[0].Error != kverr.Overloaded || all[0].Timing.Queue != 2*time.Second {
		t.Errorf("the log has %v", all)
	}
}
