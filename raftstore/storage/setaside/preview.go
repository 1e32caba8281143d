package setaside

import (
	"context"
	"errors"

	"github.com/ringfort/ringfort/raftstore/storage/statedb"
)

// Preview calls read with the data that Save would keep of a replica, and writes nothing: the effects of the
// log stay in memory, and from.State may be read-only.
//
// If the log cannot be applied to its end, read gets what there is, and the replica has a warning.
func (a *Archive) Preview(ctx context.Context, from Source, r Replica, read func(Replica, statedb.Reader) error) (err error) {
	db := statedb.Wrap(from.State)
	p := replayer{archive: a, from: from, db: db, replica: &r, uncommitted: db.NewBatch()}
	defer func() { err = errors.Join(err, p.uncommitted.Close()) }()
	if err := p.applyLog(ctx, r.Slots.From, r.ID, nil); err != nil {
		r.Warnings = append(r.Warnings, "its log could not be applied to the end: "+err.Error())
	}
	data, err := p.read()
	if err != nil {
		return err
	}
	return read(r, data)
}
