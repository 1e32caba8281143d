package kvserver

import (
	"testing"

	"github.com/ringfort/ringfort/internal/prefixquota"
	"github.com/ringfort/ringfort/raftstore/state"
)

func TestQU1_QU2_WhatAnExceededQuotaAdmits(t *testing.T) {
	quotas := func(prefixes ...string) prefixquota.Table {
		var all []prefixquota.Quota
		for _, p := range prefixes {
			all = append(all, prefixquota.Quota{Scope: prefixquota.Scope{Prefix: p}, Limit: 1})
		}
		return prefixquota.NewTable(all)
	}
	full := &prefixquota.Full{Exceeded: quotas("a/", "a/inner/", "far/"), FarExceeded: quotas("far/")}
	op := func(kind state.OpKind, key string) state.Op { return state.Op{Kind: kind, Key: []byte(key)} }
	txn := func(leaves ...state.Op) state.Op { return state.Op{Kind: state.OpTxn, Txn: &state.Txn{Then: leaves}} }
	savedJob := func(leaves ...state.Op) state.Op {
		return state.Op{Kind: state.OpTxn, Txn: &state.Txn{Then: leaves}, Prepaid: true}
	}
	const put, del = state.OpPut, state.OpDelete
	for name, c := range map[string]struct {
		op    state.Op
		quota string
		move  bool
	}{
		"put":              {op(put, "a/k"), "a/", false},
		"add":              {op(state.OpAdd, "a/k"), "a/", false},
		"innermost":        {op(put, "a/inner/k"), "a/inner/", false},
		"neighbor":         {op(put, "b/k"), "", false},
		"delete":           {op(del, "a/k"), "", false},
		"new TTL":          {op(state.OpExpire, "a/k"), "", false},
		"replacement":      {state.Op{Kind: put, Key: []byte("a/k"), Condition: state.IfPresent}, "a/", true},
		"second put":       {txn(op(put, "b/k"), op(put, "a/k")), "a/", false},
		"else":             {state.Op{Kind: state.OpTxn, Txn: &state.Txn{Else: []state.Op{op(put, "a/k")}}}, "a/", false},
		"move inside":      {txn(op(state.OpGet, "b/k"), op(del, "a/j"), op(put, "a/k")), "a/", true},
		"move out":         {txn(op(del, "a/k"), op(put, "b/k")), "", false},
		"move in":          {txn(op(del, "b/k"), op(put, "a/k")), "a/", false},
		"move to an inner": {txn(op(put, "a/j"), op(del, "a/k"), op(put, "a/inner/k")), "a/", false},
		"move far above":   {txn(op(del, "far/j"), op(put, "far/k")), "far/", false},

		"move from an inner":    {txn(op(del, "a/inner/k"), op(put, "a/k")), "a/", true},
		"move from an outer":    {txn(op(del, "a/k"), op(put, "a/inner/k")), "a/inner/", false},
		"replacement far above": {state.Op{Kind: put, Key: []byte("far/k"), Condition: state.IfVersion}, "far/", true},
		"saved job":             {savedJob(op(put, "a/k")), "a/", true},
		"saved job far above":   {savedJob(op(put, "far/k")), "far/", false},
	} {
		exceeded, move := checkQuotas(full, &c.op)
		got := ""
		if exceeded != nil {
			got = exceeded.Prefix
		}
		if got != c.quota || move != c.move {
			t.Errorf("%s: got the quota %q and move=%v", name, got, move)
		}
	}
}
