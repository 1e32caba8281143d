package kvserver

import (
	"cmp"
	"errors"
	"fmt"
	"time"

	kvv1 "github.com/ringfort/ringfort/api/kv/v1"
	"github.com/ringfort/ringfort/internal/kverr"
	"github.com/ringfort/ringfort/raftstore/state"
	"github.com/ringfort/ringfort/raftstore/state/kvop"
)

// This file words the refusal of a write in the names of the .proto file. The state machine decides what
// is valid, and knows only numbers.

// nameField returns a refusal that names the field to set, or else the given one.
func nameField(op *kvv1.Operation, refusal error) error {
	if !errors.Is(refusal, kverr.Invalid) {
		return refusal
	}
	mistake := cmp.Or(conditionMistake(op), expiryMistake(op.Kind, op.Expiry, op.TtlUs), txnMistake(op.Txn))
	if mistake == "" {
		return refusal
	}
	return kverr.New(kverr.Invalid, "%s", mistake)
}

func conditionMistake(op *kvv1.Operation) string {
	switch hasVersion := op.Condition == kvv1.Condition_CONDITION_VERSION; {
	case op.IfVersion != 0 && !hasVersion && op.Condition != kvop.IfWrittenBy:
		return fmt.Sprintf("if_version is set, but condition is %v; set condition to CONDITION_VERSION", op.Condition)
	case op.IfVersion == 0 && hasVersion:
		return "CONDITION_VERSION needs if_version; to require that the key does not exist, set condition to CONDITION_ABSENT"
	case op.IfVersion > state.MaxVersion:
		return fmt.Sprintf("if_version is %d, which exceeds the highest possible version", op.IfVersion)
	}
	return ""
}

func expiryMistake(kind kvv1.OperationKind, expiry kvv1.Expiry, ttlMicros uint64) string {
	timed := expiry == kvv1.Expiry_EXPIRY_AFTER || expiry == kvv1.Expiry_EXPIRY_AT || expiry == kvv1.Expiry_EXPIRY_WITH_OWNER
	isPut, isExpire := kind == kvv1.OperationKind_OPERATION_KIND_PUT, kind == kvv1.OperationKind_OPERATION_KIND_EXPIRE
	switch {
	case !isPut && !isExpire && (expiry != 0 || ttlMicros != 0):
		return fmt.Sprintf("%v takes neither expiry nor ttl_us; use a put or an expire", kind)
	case isExpire && (expiry == kvv1.Expiry_EXPIRY_KEEP || expiry == kvv1.Expiry_EXPIRY_WITH_OWNER):
		return fmt.Sprintf("only a put can set expiry to %v", expiry)
	case ttlMicros != 0 && !timed:
		return fmt.Sprintf("ttl_us is set, but expiry is %v; set expiry to EXPIRY_AFTER for a TTL, or to EXPIRY_AT for an expiration time", expiry)
	case ttlMicros == 0 && timed:
		return fmt.Sprintf("%v needs ttl_us, in microseconds", expiry)
	case expiry == kvv1.Expiry_EXPIRY_AFTER && ttlMicros > uint64(state.MaxTTL/time.Microsecond), ttlMicros > state.MaxVersion:
		return fmt.Sprintf("ttl_us is %d, which is out of range; its unit is microseconds, and the maximum TTL is %v", ttlMicros, state.MaxTTL)
	}
	return ""
}

// earliestExpiry is a time in 1973, in microseconds. Any likely time in seconds or milliseconds is below it.
const earliestExpiry = 1e14

// checkExpiryUnit refuses an expiration time in the wrong unit, which would delete the key.
func checkExpiryUnit(op *kvv1.Operation) error {
	err := expiryUnitError(op.Expiry, op.TtlUs)
	for _, branch := range [...][]*kvv1.Leaf{op.Txn.GetThen(), op.Txn.GetOtherwise()} {
		for _, leaf := range branch {
			err = cmp.Or(err, expiryUnitError(leaf.GetExpiry(), leaf.GetTtlUs()))
		}
	}
	return err
}

func expiryUnitError(expiry kvv1.Expiry, micros uint64) error {
	if expiry != kvv1.Expiry_EXPIRY_AT || micros >= earliestExpiry {
		return nil
	}
	return kverr.New(kverr.Invalid, "ttl_us is %d, which is a time before 1974; EXPIRY_AT takes microseconds since the Unix epoch", micros)
}

func txnMistake(t *kvv1.Txn) string {
	for i, c := range t.GetCompares() {
		if mistake := compareMistake(c); mistake != "" {
			return fmt.Sprintf("txn.compares[%d]: %s", i, mistake)
		}
	}
	return cmp.Or(branchMistake("then", t.GetThen()), branchMistake("otherwise", t.GetOtherwise()))
}

func compareMistake(c *kvv1.Compare) string {
	kind := c.GetKind()
	ofVersion := kind >= kvv1.CompareKind_COMPARE_KIND_VERSION_EQUAL && kind <= kvv1.CompareKind_COMPARE_KIND_VERSION_GREATER
	ofValue := kind >= kvv1.CompareKind_COMPARE_KIND_VALUE_EQUAL && kind <= kvv1.CompareKind_COMPARE_KIND_VALUE_GREATER
	switch {
	case kind == kvv1.CompareKind_COMPARE_KIND_UNSPECIFIED:
		return "kind is not set; set it to a comparison such as COMPARE_KIND_VERSION_EQUAL"
	case c.Version != 0 && !ofVersion:
		return fmt.Sprintf("version is set, but kind is %v; set kind to a comparison such as COMPARE_KIND_VERSION_EQUAL", kind)
	case len(c.Value) != 0 && !ofValue:
		return fmt.Sprintf("value is set, but kind is %v; set kind to a comparison such as COMPARE_KIND_VALUE_EQUAL", kind)
	}
	return ""
}

func branchMistake(name string, leaves []*kvv1.Leaf) string {
	for i, leaf := range leaves {
		if mistake := leafMistake(leaf); mistake != "" {
			return fmt.Sprintf("txn.%s[%d]: %s", name, i, mistake)
		}
	}
	return ""
}

func leafMistake(l *kvv1.Leaf) string {
	kind := l.GetKind()
	isPut, isDelete := kind == kvv1.OperationKind_OPERATION_KIND_PUT, kind == kvv1.OperationKind_OPERATION_KIND_DELETE
	switch {
	case kind == kvv1.OperationKind_OPERATION_KIND_UNSPECIFIED:
		return "kind is not set; set it to an operation such as OPERATION_KIND_PUT"
	case len(l.Value) != 0 && !isPut && kind != kindCollection:
		return fmt.Sprintf("value is set, but kind is %v; set kind to OPERATION_KIND_PUT, or omit value", kind)
	case l.Delta != 0 && kind != kvv1.OperationKind_OPERATION_KIND_ADD:
		return fmt.Sprintf("delta is set, but kind is %v; set kind to OPERATION_KIND_ADD, or omit delta", kind)
	case l.WantPrevious && !isPut && !isDelete:
		return fmt.Sprintf("want_previous is set, but kind is %v; only a put or a delete returns the previous value", kind)
	}
	return expiryMistake(kind, l.Expiry, l.TtlUs)
}
