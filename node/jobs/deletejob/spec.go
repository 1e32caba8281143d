package deletejob

import (
	"context"

	adminv1 "github.com/ringfort/ringfort/api/admin/v1"
	kvv1 "github.com/ringfort/ringfort/api/kv/v1"
	"github.com/ringfort/ringfort/internal/database"
	"github.com/ringfort/ringfort/internal/keyrange"
	"github.com/ringfort/ringfort/internal/kverr"
	"github.com/ringfort/ringfort/node/auth"
	"github.com/ringfort/ringfort/node/data/kvserver"
	"github.com/ringfort/ringfort/raftstore/state/scan"
	"github.com/ringfort/ringfort/shardmap"
)

// rangeOf validates a job's range. One with a hash tag has a single slot.
func rangeOf(spec *adminv1.DeleteJobSpec) (keyrange.Range, error) {
	db, err := database.Parse(spec.GetDatabase())
	if err != nil {
		return keyrange.Range{}, kverr.New(kverr.Invalid, "a delete job needs a database: %w", err)
	}
	keys := keyrange.Range{Database: db, From: string(spec.From), To: string(spec.To), Slots: shardmap.Arc{To: shardmap.Slots}}
	if slot, tagged := keys.TagSlot(); tagged {
		keys.Slots = shardmap.Arc{From: slot, To: slot + 1}
	}
	return keys, (&scan.Spec{Slots: keys.Slots, From: spec.From, To: spec.To}).Validate()
}

// authorize checks that the caller may read and delete a job's keys, and returns them.
func authorize(ctx context.Context, guard *auth.Guard, spec *adminv1.DeleteJobSpec) (keyrange.Range, error) {
	keys, err := rangeOf(spec)
	if err != nil {
		return keys, err
	}
	ctx = database.With(ctx, keys.Database)
	if err := guard.AuthorizeRange(ctx, kvserver.VerbScan, spec.From, spec.To); err != nil {
		return keys, err
	}
	return keys, guard.AuthorizeRange(ctx, kvserver.VerbDelete, spec.From, spec.To)
}

func newPart(slots shardmap.Arc, version uint64) *kvv1.ArcVersion {
	return &kvv1.ArcVersion{Arc: &kvv1.Arc{From: uint32(slots.From), To: uint32(slots.To)}, Version: version}
}

func slotsOf(part *kvv1.ArcVersion) shardmap.Arc {
	return shardmap.Arc{From: shardmap.Slot(part.GetArc().GetFrom()), To: shardmap.Slot(part.GetArc().GetTo())}
}
