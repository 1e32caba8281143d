package command

import (
	"bytes"
	"strconv"

	kvv1 "github.com/ringfort/ringfort/api/kv/v1"
	"github.com/ringfort/ringfort/node/ports/resp/protocol"
)

// This file has the operations and replies that commands are built from.

const (
	kindGet    = kvv1.OperationKind_OPERATION_KIND_GET
	kindPut    = kvv1.OperationKind_OPERATION_KIND_PUT
	kindDelete = kvv1.OperationKind_OPERATION_KIND_DELETE
	kindAdd    = kvv1.OperationKind_OPERATION_KIND_ADD
	kindExpire = kvv1.OperationKind_OPERATION_KIND_EXPIRE
	kindTxn    = kvv1.OperationKind_OPERATION_KIND_TXN

	ifAbsent  = kvv1.Condition_CONDITION_ABSENT
	ifPresent = kvv1.Condition_CONDITION_PRESENT

	wrongType = kvv1.ErrorKind_ERROR_KIND_WRONG_TYPE
)

// Get returns a linearizable read of a key.
func Get(key []byte) *kvv1.Operation { return &kvv1.Operation{Kind: kindGet, Key: key} }

// Load is Get for a key of any type. The value of a collection is its head.
func Load(key []byte) *kvv1.Operation {
	return &kvv1.Operation{Kind: kindGet, Key: key, AnyType: true}
}

// Probe is Load without the value.
func Probe(key []byte) *kvv1.Operation {
	return &kvv1.Operation{Kind: kindGet, Key: key, KeysOnly: true}
}

// Remove returns a delete with a condition, so that its answer says whether the key existed.
func Remove(key []byte) *kvv1.Operation {
	return &kvv1.Operation{Kind: kindDelete, Key: key, Condition: ifPresent}
}

// reading is a plan that computes its reply from the value of one key, which is empty if it is absent.
func reading(key []byte, reply func(value []byte) protocol.Value) Plan {
	return single(Get(key), func(a *kvv1.Answer) protocol.Value { return reply(a.Value) })
}

func valueReply(a *kvv1.Answer) protocol.Value { return bulkOrNull(a.Found, a.Value) }

func previousReply(a *kvv1.Answer) protocol.Value {
	if a.DetailDropped {
		return errResultLost
	}
	return bulkOrNull(a.Previous.GetFound(), a.Previous.GetValue())
}

// appliedReply says whether the condition of a write held.
func appliedReply(a *kvv1.Answer) protocol.Value { return protocol.Bool(a.Error == nil) }

func bulkOrNull(found bool, value []byte) protocol.Value {
	if !found {
		return protocol.Null
	}
	return protocol.Bulk(value)
}

// Is reports whether an argument is the given keyword, which is in lower case.
func Is(arg []byte, keyword string) bool {
	return len(arg) == len(keyword) && bytes.EqualFold(arg, []byte(keyword))
}

func decimal(n int64) []byte { return strconv.AppendInt(nil, n, 10) }
