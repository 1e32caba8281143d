package collection

import (
	"errors"
	"fmt"
	"runtime/debug"
)

// This file confines a bug in a command to the request that meets it (CO5). Every replica runs the same
// command on the same records, so a panic would otherwise stop them all, and again after each restart.

// PanicError is a panic in a command.
type PanicError struct {
	Value any
	Stack []byte
}

// Error leaves out the stack, which is meant for the log.
func (e *PanicError) Error() string { return fmt.Sprintf("the command has a bug: %v", e.Value) }

// IsFault reports whether an error stems from a bug or from the records of one collection. Unlike a
// failure of the store, it is the same on all replicas with the same data.
func IsFault(err error) bool {
	_, panicked := errors.AsType[*PanicError](err)
	return panicked || errors.Is(err, ErrInconsistent)
}

// confine turns a panic of work into the run's error. One of the store passes through, because the
// other replicas would apply the command.
func (r *run) confine(work func()) {
	defer func() {
		if r.inStore {
			return
		}
		if value := recover(); value != nil {
			r.fail(&PanicError{value, debug.Stack()})
		}
	}()
	work()
}

func (r *run) getRecord(key []byte) (value []byte, found bool, err error) {
	r.inStore = true
	value, found, err = r.records.get(key)
	r.inStore = false
	return value, found, err
}

// walkRecords ends the walk at a panic in visit, so that the store can close its iterator.
func (r *run) walkRecords(from, to []byte, reverse bool, visit func(Record) bool) error {
	r.inStore = true
	err := r.records.walk(from, to, reverse, func(rec Record) (more bool) {
		r.inStore = false
		r.confine(func() { more = visit(rec) })
		r.inStore = true
		return more
	})
	r.inStore = false
	return err
}
