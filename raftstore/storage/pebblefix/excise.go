package pebblefix

import (
	"context"
	"errors"
	"fmt"

	"github.com/cockroachdb/pebble/v2"
)

// Excise removes the keys from from to to at once, or nothing where it fails.
func Excise(ctx context.Context, db *pebble.DB, from, to []byte) error {
	if err := readBeside(db, from, to); err != nil {
		return err
	}
	return db.Excise(ctx, pebble.KeyRange{Start: from, End: to})
}

// IngestAndExcise replaces the keys from from to to by those of some tables, at once, or
// nothing where it fails.
func IngestAndExcise(ctx context.Context, db *pebble.DB, tables []string, from, to []byte) error {
	if err := readBeside(db, from, to); err != nil {
		return err
	}
	_, err := db.IngestAndExcise(ctx, tables, nil, nil, pebble.KeyRange{Start: from, End: to})
	return err
}

// readBeside reads, in every table that extends over an end of a span, the last block
// before it and the first one after it. An iterator looks into each level.
//
// Pebble cuts such a table in two, and to know where the rest begins it reads the block
// beside the cut. If it cannot, it takes the rest for empty, since it does not ask its
// iterator for an error: all that the table holds beside the span would be lost, without
// a trace of the damage. So the same blocks are read first, which leaves them in the block
// cache, and nothing is cut where that fails.
func readBeside(db *pebble.DB, from, to []byte) error {
	it, err := db.NewIter(nil)
	if err == nil {
		it.SeekLT(from)
		err = it.Error()
		if err == nil {
			it.SeekGE(to)
			err = it.Error()
		}
		err = errors.Join(err, it.Close())
	}
	if err != nil {
		return fmt.Errorf("cannot excise the key range because the adjacent blocks are unreadable: %w", err)
	}
	return nil
}
