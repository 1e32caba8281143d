package kv

import (
	"slices"

	"github.com/ringfort/ringfort/internal/mvcc"
)

// This file finds the transactions that etcd refuses because they may write a key twice. etcd overlooks
// some of them, such as those that delete all keys from one on. Programs may rely on that, so the same ones
// pass here.

// writes are the puts and deletions that a branch may make.
type writes struct {
	puts    map[string]bool
	deletes []mvcc.Span
}

// overlaps reports whether a branch puts a key that it may also put or delete elsewhere.
func overlaps(branch []mvcc.Request) bool {
	if len(branch) == 1 {
		if _, nested := branch[0].(*mvcc.Txn); !nested {
			return false
		}
	}
	_, ok := writesOf(branch)
	return !ok
}

func writesOf(branch []mvcc.Request) (w writes, ok bool) {
	w.puts = make(map[string]bool)
	for _, op := range branch {
		if d, deletes := op.(*mvcc.Delete); deletes && !d.Unbounded() {
			w.deletes = append(w.deletes, d.Span)
		}
	}
	for _, op := range branch {
		if nested, isTxn := op.(*mvcc.Txn); isTxn && !w.addTxn(nested) {
			return w, false
		}
	}
	for _, op := range branch {
		if p, puts := op.(*mvcc.Put); puts && !w.addPut(string(p.Key)) {
			return w, false
		}
	}
	return w, true
}

// addTxn lets the two branches of a transaction write the same keys, since only one of them runs.
func (w *writes) addTxn(t *mvcc.Txn) bool {
	success, successOK := writesOf(t.Success)
	failure, failureOK := writesOf(t.Failure)
	if !successOK || !failureOK {
		return false
	}
	for key := range failure.puts {
		success.puts[key] = true
	}
	for key := range success.puts {
		if !w.addPut(key) {
			return false
		}
	}
	w.deletes = slices.Concat(w.deletes, success.deletes, failure.deletes)
	return true
}

func (w *writes) addPut(key string) bool {
	written := w.puts[key] || slices.ContainsFunc(w.deletes, func(s mvcc.Span) bool { return s.Contains([]byte(key)) })
	w.puts[key] = true
	return !written
}
