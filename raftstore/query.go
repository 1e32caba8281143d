package raftstore

import (
	"github.com/ringfort/ringfort/internal/collection"
	"github.com/ringfort/ringfort/internal/kverr"
	"github.com/ringfort/ringfort/raftstore/replica"
	"github.com/ringfort/ringfort/raftstore/state"
)

// query replaces the values of a read with the replies to its commands on collections. Once they have used a
// whole budget together, the rest are omitted, so that one read cannot keep a worker for long.
func (l *lookup) query(r *replica.Read, values []replica.Value) (err error) {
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
		var cost collection.Cost
		stored := state.Value{Version: v.Version, Collection: v.Collection, Data: v.Data}
		if v.Data, v.Verdict, err = state.Query(l.view, state.SlotFor(l.record.Shard, r.Keys[i]), &stored, command, &cost); err != nil {
			l.group.store.readFailed(err)
			return kverr.New(kverr.Internal, "shard %d: read of the collection %.64q: %w", l.record.Shard, r.Keys[i], err)
		}
		if total.Add(cost); bytes > 0 && r.MaxBytes > 0 && bytes+len(v.Data) > r.MaxBytes {
			v.Data, v.Omitted = nil, true
		}
		bytes += len(v.Data)
	}
	return nil
}
