package kvserver

import (
	"time"

	kvv1 "github.com/ringfort/ringfort/api/kv/v1"
	"github.com/ringfort/ringfort/internal/collection"
	"github.com/ringfort/ringfort/internal/kverr"
	"github.com/ringfort/ringfort/raftstore/state/kvop"
	"github.com/ringfort/ringfort/raftstore/state/replica"
	"github.com/ringfort/ringfort/shardmap"
)

// This file reports where the time of a batch went: to the callers who asked, and to the log of slow
// requests. A batch that is neither explained nor slow costs only the check for that.

// Timing divides the time that a request spent on a node.
type Timing struct {
	replica.Stages
	// Lease is how long a write waited for cache leases. It is not part of Queue.
	Lease time.Duration
	// Hold is the part of Queue that a write waited for holds, and Check the part of Quorum for its ranges.
	Hold, Check time.Duration
}

// Proto converts the timing to whole microseconds, which add up to the total exactly.
func (t Timing) Proto() *kvv1.Timing {
	pb := new(kvv1.Timing)
	var passed time.Duration
	next := func(stage time.Duration) uint64 {
		before := pb.TotalUs
		passed += stage
		pb.TotalUs = uint64(passed.Microseconds())
		return pb.TotalUs - before
	}
	pb.QueueUs, pb.LeaseUs, pb.SyncUs, pb.QuorumUs, pb.ApplyUs = next(t.Queue), next(t.Lease), next(t.Sync), next(t.Quorum), next(t.Apply)
	pb.HoldUs, pb.CheckUs = uint64(t.Hold.Microseconds()), uint64(t.Check.Microseconds())
	return pb
}

// SlowRequest stands for the reads or the writes that one request had for one shard.
type SlowRequest struct {
	UnixMicros uint64 // when it was answered
	Shard      shardmap.ShardID
	Operation  string // of the first operation
	Command    string // of the first operation, if it ran one on a collection
	Key        []byte // of the first operation
	Operations int
	Error      kverr.Kind
	Timing     Timing
}

// SlowLog keeps slow requests. Its methods are called from the groups' apply loops and must not block.
type SlowLog interface {
	// IsSlow reports whether a request that took so long is to be added.
	IsSlow(took time.Duration) bool
	// Add borrows the request's key until it returns.
	Add(SlowRequest)
}

func (s *Server) isSlow(took time.Duration) bool {
	return s.opts.SlowLog != nil && s.opts.SlowLog.IsSlow(took)
}

// timingWanted marks the answers whose operations asked for their timing, until it is known.
var timingWanted = new(kvv1.Timing)

// prepare sets up the answer to an operation.
func (b *batch) prepare(i int, op *kvv1.Operation) {
	b.answers[i].Id = op.Id
	if op.Explain {
		b.answers[i].Timing, b.explained = timingWanted, true
	}
}

// report is called once the answers of the batch are final. op, key and value are those of its first operation.
func (b *batch) report(line *replica.Timeline, took time.Duration, op Op, key, value []byte) {
	slow := b.server.isSlow(took)
	if !slow && !b.explained {
		return
	}
	timing := Timing{Stages: line.Stages(took)}
	timing.Lease = min(b.leaseWait, timing.Queue) // all of it came before the last proposal
	timing.Queue -= timing.Lease
	timing.Hold, timing.Check = min(b.holdWait, timing.Queue), min(b.checkTime, timing.Quorum)
	if b.explained {
		pb := timing.Proto()
		for i := range b.answers {
			if a := &b.answers[i]; a.Timing == timingWanted {
				a.Timing = pb
			}
		}
	}
	if slow {
		b.server.opts.SlowLog.Add(SlowRequest{
			UnixMicros: b.server.opts.Clock.WallMicros(), Shard: b.shard, Operation: op.String(), Command: commandName(op, value), Key: key,
			Operations: len(b.answers), Error: firstError(b.answers), Timing: timing,
		})
	}
}

// commandName returns the name of the command in an operation's value. Other values are the user's data.
func commandName(op Op, value []byte) string {
	if op != OpCollection && op != OpGet {
		return ""
	}
	switch spec := collection.SpecOf(value); {
	case spec == nil:
		return ""
	case spec.Type != collection.Namespace:
		return spec.Name
	case spec.Writes(): // no etcd user knows the names of these commands
		return "etcd-write"
	}
	return "etcd-read"
}

func firstError(answers []kvv1.Answer) kverr.Kind {
	for i := range answers {
		if failure := answers[i].Error; failure != nil {
			return kverr.Kind(failure.Kind)
		}
	}
	return kverr.None
}

// reportRefused is report for operations that never reached their group, and so were only queued.
// Only those that waited in vain for room are logged; redirects and mistakes of callers are not.
func (s *Server) reportRefused(refused []refusal, answers []kvv1.Answer, in requestBatch, took time.Duration) {
	timing := Timing{Stages: replica.Stages{Queue: took}}
	slow := s.isSlow(took)
	var run SlowRequest // consecutive refusals for one shard
	flush := func() {
		if run.Operations > 0 {
			s.opts.SlowLog.Add(run)
		}
	}
	for i := range refused {
		op := in.ops[refused[i].index]
		if op.Explain {
			answers[i].Timing = timing.Proto()
		}
		kind := kverr.Kind(answers[i].Error.Kind)
		if !slow || kind != kverr.Overloaded && kind != kverr.Deadline {
			continue
		}
		key := kvop.Key(op)
		if rec, _ := s.opts.Shards.Map().Lookup(shardmap.SlotOf(key)); run.Operations == 0 || rec.Shard != run.Shard {
			flush()
			run = SlowRequest{
				UnixMicros: s.opts.Clock.WallMicros(), Shard: rec.Shard, Operation: opOf(op.Kind).String(), Key: key, Error: kind, Timing: timing,
				Command: commandName(opOf(op.Kind), op.Value),
			}
		}
		run.Operations++
	}
	flush()
}
