package httpapi

import (
	"cmp"
	"errors"
	"net/http"
	"slices"

	kvv1 "github.com/ringfort/ringfort/api/kv/v1"
	"github.com/ringfort/ringfort/internal/text/kvjson"
	"github.com/ringfort/ringfort/internal/txnsize"
	"github.com/ringfort/ringfort/node/limits/userlimit"
)

func (x *exchange) txn() error {
	t, err := x.readTxn()
	if err != nil {
		return err
	}
	x.usage.Charge(userlimit.Cost{Requests: max(len(t.Then), len(t.Else)) + t.Ranges() - 1}) // the first has been counted
	compares, err := x.compares(t.If)
	if err != nil {
		return err
	}
	a, err := x.write(txnOperation(&kvv1.Txn{Compares: compares, Then: leaves(t.Then), Otherwise: leaves(t.Else), CrossSlot: t.CrossSlot}))
	if err != nil {
		return err
	}
	body, err := x.encodeResult(t, a)
	if err != nil {
		if !slices.ContainsFunc(appliedBranch(t, a), func(op kvjson.Op) bool { return op.Name != "get" }) {
			return err
		}
		// The writes have been applied, so a lack of memory must not become an error (H5).
		x.memory.Release()
		a.DetailDropped = true
		body = encode(txnResult(t, a))
	}
	x.respond(http.StatusOK, jsonType, body)
	return nil
}

// encodeResult charges the result before it encodes it.
func (x *exchange) encodeResult(t kvjson.Txn, a *kvv1.Answer) ([]byte, error) {
	size := 0
	for _, leaf := range a.Leaves {
		size += encodedSize("", leaf.Value) + encodedSize("", leaf.Previous.GetValue())
	}
	if err := x.memory.Reserve(size); err != nil {
		return nil, err
	}
	body := encode(txnResult(t, a))
	return body, x.memory.Cover(len(body))
}

func appliedBranch(t kvjson.Txn, a *kvv1.Answer) []kvjson.Op {
	if a.Otherwise {
		return t.Else
	}
	return t.Then
}

// parsedCopies counts the parsed form of a body and the operation.
const parsedCopies = 2

// readTxn reads the body as JSON whatever its Content-Type is, because curl -d claims to send a form.
func (x *exchange) readTxn() (t kvjson.Txn, err error) {
	limit := 2 * x.executor.Limits().MaxFrameBytes // hexadecimal doubles the size
	if announced := int(x.r.ContentLength); announced <= limit {
		if err := x.memory.Check(announced + parsedCopies*announced); err != nil {
			return t, err
		}
	}
	body, err := x.readBody(limit)
	if err != nil {
		return t, err
	}
	parts := kvjson.CountElements(body)
	if parts > txnsize.MaxParts {
		return t, tooLarge.errorf("the transaction has %d comparisons and operations, and at most %d fit its size limit; send fewer keys at a time", parts, txnsize.MaxParts)
	}
	if err := x.memory.Reserve(txnsize.Of(parts, parsedCopies*len(body))); err != nil {
		return t, err
	}
	switch t, err = kvjson.ParseTxn(body, txnsize.MaxParts); {
	case errors.Is(err, kvjson.ErrTooLong):
		return t, tooLarge.errorf("a transaction may have at most %d comparisons and operations: %v", txnsize.MaxParts, err)
	case err != nil:
		return t, invalid.errorf("%v", err)
	case len(t.Then)+len(t.Else) == 0:
		return t, invalid.errorf("the transaction has no operations")
	}
	return t, nil
}

func txnOperation(t *kvv1.Txn) *kvv1.Operation {
	return &kvv1.Operation{Kind: kvv1.OperationKind_OPERATION_KIND_TXN, Txn: t}
}

var (
	versionCompares = map[string]kvv1.CompareKind{
		"=":  kvv1.CompareKind_COMPARE_KIND_VERSION_EQUAL,
		"!=": kvv1.CompareKind_COMPARE_KIND_VERSION_NOT_EQUAL,
		"<":  kvv1.CompareKind_COMPARE_KIND_VERSION_LESS,
		">":  kvv1.CompareKind_COMPARE_KIND_VERSION_GREATER,
	}
	valueCompares = map[string]kvv1.CompareKind{
		"=":  kvv1.CompareKind_COMPARE_KIND_VALUE_EQUAL,
		"!=": kvv1.CompareKind_COMPARE_KIND_VALUE_NOT_EQUAL,
		"<":  kvv1.CompareKind_COMPARE_KIND_VALUE_LESS,
		">":  kvv1.CompareKind_COMPARE_KIND_VALUE_GREATER,
	}
	leafKinds = map[string]kvv1.OperationKind{
		"put":     kvv1.OperationKind_OPERATION_KIND_PUT,
		"del":     kvv1.OperationKind_OPERATION_KIND_DELETE,
		"add":     kvv1.OperationKind_OPERATION_KIND_ADD,
		"get":     kvv1.OperationKind_OPERATION_KIND_GET,
		"expire":  kvv1.OperationKind_OPERATION_KIND_EXPIRE,
		"persist": kvv1.OperationKind_OPERATION_KIND_EXPIRE,
	}
)

func (x *exchange) compares(list []kvjson.Compare) (all []*kvv1.Compare, err error) {
	for _, c := range list {
		pb := &kvv1.Compare{Key: []byte(c.Key)}
		switch {
		case c.Range != nil:
			if pb, err = x.compareRange(c.Range); err != nil {
				return nil, err
			}
		case c.Absent:
			pb.Kind = kvv1.CompareKind_COMPARE_KIND_ABSENT
		case c.Present:
			pb.Kind = kvv1.CompareKind_COMPARE_KIND_PRESENT
		case c.Version != nil:
			pb.Kind, pb.Version = versionCompares[c.Is], *c.Version
		default:
			pb.Kind, pb.Value = valueCompares[c.Is], []byte(*c.Value)
		}
		all = append(all, pb)
	}
	return all, nil
}

func leaves(ops []kvjson.Op) (all []*kvv1.Leaf) {
	for _, op := range ops {
		leaf := &kvv1.Leaf{Kind: leafKinds[op.Name], Key: []byte(op.Key), Value: []byte(op.Value), Delta: op.By, WantPrevious: op.Previous}
		switch {
		case op.KeepTTL:
			leaf.Expiry = kvv1.Expiry_EXPIRY_KEEP
		case op.TTL != 0:
			leaf.Expiry, leaf.TtlUs = kvv1.Expiry_EXPIRY_AFTER, micros(op.TTL)
		}
		all = append(all, leaf)
	}
	return all
}

func txnResult(t kvjson.Txn, a *kvv1.Answer) kvjson.TxnResult {
	result := kvjson.TxnResult{Succeeded: !a.Otherwise, Version: a.Version, Results: []kvjson.OpResult{}, VersionsLost: a.VersionsLost}
	applied := appliedBranch(t, a)
	if a.Otherwise {
		result.FailedCompare = int(a.Part)
	}
	if a.DetailDropped || len(a.Leaves) != len(applied) {
		result.ResultsLost = true
		return result
	}
	ownVersions := t.CrossSlot || t.Ranges() > 0
	for i, leaf := range a.Leaves {
		o := kvjson.Outcome{
			Found: leaf.Found, Value: leaf.Value, Version: leaf.Version, Expires: instant(leaf.ExpiresUs), Number: leaf.Counter,
			PreviousValue: leaf.Previous.GetValue(), PreviousVersion: leaf.Previous.GetVersion(),
		}
		if ownVersions {
			o.WriteVersion = cmp.Or(a.Version, leaf.Version)
		}
		result.Results = append(result.Results, kvjson.Text.Result(applied[i], o))
	}
	return result
}
