package pebblefix

import (
	"errors"
	"runtime/debug"

	"github.com/cockroachdb/pebble/v2"
)

// queueRoom is how many places may be left in the array of Pebble's queue of memtables. It keeps
// all that were ever in it from the collector until it is full.
const queueRoom = 8

// ReleaseMemTables gives the memory of an idle database's memtables back to the machine. flush
// flushes the database and waits for that.
//
// Pebble keeps two memtables for ever, at their full size: the one that is written and the one
// that was let go last. But it makes a new one while readers hold the old ones, and pages that
// were never written take no memory. Of three flushes the first takes the spare memtable, and the
// others make the two that stay.
func ReleaseMemTables(db *pebble.DB, flush func() error) (err error) {
	for range queueRoom {
		if err := flush(); err != nil {
			return err
		}
	}
	var readers []*pebble.Iterator
	defer func() {
		for _, it := range readers { // the oldest first
			err = errors.Join(err, it.Close())
		}
		debug.FreeOSMemory()
	}()
	for range 3 {
		it, err := db.NewIter(nil)
		if err != nil {
			return err
		}
		readers = append(readers, it)
		debug.FreeOSMemory() // or Go makes the new one of used pages, and writes zeros to all of it
		if err := flush(); err != nil {
			return err
		}
	}
	return nil
}
