package kvop

import (
	kvv1 "github.com/ringfort/ringfort/api/kv/v1"
	"github.com/ringfort/ringfort/internal/database"
)

// StoreKeys replaces the keys of an operation on a database with their stored keys.
func StoreKeys(op *kvv1.Operation, db database.Number) {
	if db != 0 || MayHaveMarkedKey(op) {
		VisitKeys(op, func(key *[]byte) { *key = db.Store(*key) })
	}
	for _, c := range op.Txn.GetCompares() {
		if c.Range != nil {
			c.Range.Database = uint32(db)
		}
	}
}

// MayHaveMarkedKey spares ordinary operations the cost of VisitKeys.
func MayHaveMarkedKey(op *kvv1.Operation) bool { return op.Txn != nil || database.Marked(op.Key) }

// VisitKeys calls visit for every field of an operation that can hold a key.
func VisitKeys(op *kvv1.Operation, visit func(key *[]byte)) {
	if visit(&op.Key); op.Txn == nil {
		return
	}
	for _, c := range op.Txn.Compares {
		visit(&c.Key)
	}
	for _, leaves := range [...][]*kvv1.Leaf{op.Txn.Then, op.Txn.Otherwise} {
		for _, l := range leaves {
			visit(&l.Key)
		}
	}
}
