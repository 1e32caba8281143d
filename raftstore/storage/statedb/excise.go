package statedb

import (
	"context"
	"fmt"

	"github.com/ringfort/ringfort/internal/kverr"
	"github.com/ringfort/ringfort/raftstore/storage/pebblefix"
)

// Excise removes the keys of a span at once. Nothing of it may be in a memtable.
func (db *DB) Excise(ctx context.Context, from, to []byte) error {
	return db.excise(from, to, func() error { return pebblefix.Excise(ctx, db.DB, from, to) })
}

// IngestAndExcise replaces the keys of a span by those of some tables, at once. Nothing
// of it may be in a memtable.
func (db *DB) IngestAndExcise(ctx context.Context, tables []string, from, to []byte) error {
	ingest := func() error { return pebblefix.IngestAndExcise(ctx, db.DB, tables, from, to) }
	return db.excise(from, to, func() error { return db.gaps.Bypass(ingest) })
}

// excise runs one of them at a time, and none after a failure: when Pebble cannot write its
// manifest it keeps the tables that it was about to cut in its books, and panics when it cuts
// one of them again. That is after Fatal, which returns in tests only.
func (db *DB) excise(from, to []byte, run func() error) error {
	db.excising <- struct{}{}
	defer func() { <-db.excising }()
	if isClosed(db.opts.Failed) {
		return kverr.New(kverr.Internal, "raftstore: the store has failed; cannot excise data from the state database")
	}
	db.kept.beforeExcise(from, to)
	if err := run(); err != nil {
		return fmt.Errorf("raftstore: state database: %w", err)
	}
	return nil
}
