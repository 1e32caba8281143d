package reads

import (
	"time"

	"github.com/ringfort/ringfort/internal/collection"
	"github.com/ringfort/ringfort/internal/kverr"
	"github.com/ringfort/ringfort/raftstore/state"
	"github.com/ringfort/ringfort/raftstore/state/replica"
)

// A read of collections is expensive if one of its commands exceeds cheapSteps or cheapBytes, or all together
// exceed cheapBatchSteps. It is then begun again by one of a few separate workers. Building a large reply takes
// tens of megabytes before any client is charged, and the other reads of its task would wait for it.
const (
	cheapSteps      = collection.MaxSteps / 64
	cheapBytes      = collection.MaxBytes / 8
	cheapBatchSteps = collection.MaxSteps / 8
	// expensiveReadShare is how many read workers there are for each of the separate ones.
	expensiveReadShare = 16
)

// unindexedRetry is how long a read is told to wait for a rank index.
const unindexedRetry = 100 * time.Millisecond

// runAsExpensive passes a busy read on to the workers for expensive ones. If even they have given up, it
// needs a rank index.
func (rd *Reader) runAsExpensive(c *readCall) {
	if c.OnlyCheap {
		c.refuse(phaseBusy, replica.ErrExpensive)
		rd.backlog.remove(c)
		return
	}
	if c.expensive {
		c.refuse(phaseBusy, &kverr.Error{Kind: kverr.Overloaded, RetryAfter: unindexedRetry, Message: state.Unindexed.String()})
		rd.backlog.remove(c)
		return
	}
	c.expensive = true
	if rd.putBack(c) {
		rd.shared.slowWorkers.submit(readTask{rd, []*readCall{c}})
	}
}

// query replaces the values of a read with the replies to its commands on collections. Once they have used a
// whole budget together, the rest are omitted, so that one read cannot keep a worker for long. It gives up if
// the read turns out to be too expensive for its worker.
func (l *lookup) query(r *readCall, values []replica.Value) (tooExpensive bool, err error) {
	rules := collection.NewestRules
	withheld := r.withheldFrom(rules.Budget())
	now := l.reader.role.ReachedTime().Base
	var total collection.Cost
	bytes := 0
	for i, command := range r.Commands {
		if len(command) == 0 {
			bytes += len(values[i].Data)
		}
	}
	for i, command := range r.Commands {
		v := &values[i]
		if len(command) == 0 || v.WrongShard {
			continue
		}
		if v.Omitted = total.OverBudget(); v.Omitted {
			continue
		}
		cost := withheld
		stored := state.Value{Version: v.Version, Collection: v.Collection, Data: v.Data}
		v.Data, v.Verdict, err = state.Query(l.view.PointReader, state.SlotFor(l.view.Record.Shard, r.Keys[i]), r.Keys[i], &stored, command, rules, now, r.expensive, &cost)
		if v.Verdict == state.Unindexed {
			l.reader.cleanup.AwaitRanks(r.Keys[i])
			return true, nil
		}
		if v.Verdict == state.Faulted {
			l.reader.shared.Lines.CommandFault(l.reader.shared.Logger, l.reader.shard, l.view.Position.Index, err)
		} else if err != nil {
			l.reader.engine.ReadFailed(err)
			return false, kverr.New(kverr.Internal, "shard %d: read of the collection %.64q: %w", l.view.Record.Shard, r.Keys[i], err)
		}
		v.Incomplete = v.Verdict == state.WrongType && stored.Incomplete()
		total.Add(cost.Since(withheld))
		if !r.expensive && (v.Verdict == state.OverBudget || total.Steps > cheapBatchSteps) {
			return true, nil
		}
		if bytes > 0 && r.MaxBytes > 0 && bytes+len(v.Data) > r.MaxBytes {
			v.Data, v.Omitted = nil, true
		}
		bytes += len(v.Data)
	}
	return false, nil
}
