package mvcc

import (
	"bytes"
	"cmp"
)

// CompareTarget and CompareResult have the numbers of etcd's API.
type (
	CompareTarget int32
	CompareResult int32
)

// The targets.
const (
	CompareVersion CompareTarget = iota
	CompareCreateRevision
	CompareModRevision
	CompareValue
	CompareLease
)

// The results.
const (
	Equal CompareResult = iota
	Greater
	Less
	NotEqual
)

// Compare is a condition on all keys of a span. Value is the operand of CompareValue, and Number that of
// the other targets.
type Compare struct {
	Span
	Target CompareTarget
	Result CompareResult
	Number int64
	Value  []byte
}

func (r *Compare) code(c *codec) {
	r.Span.code(c)
	codeEnum(c, &r.Target)
	codeEnum(c, &r.Result)
	c.int(&r.Number)
	c.bytes(&r.Value)
}

// holds treats a span without keys like one key whose numbers are 0, and which has no value.
func (r *Compare) holds(s *store) bool {
	holds, empty := true, true
	s.each(r.Span, s.Revision, chunkRecords, func(_ []byte, v *version) bool {
		if v != nil {
			empty = false
			holds = r.holdsFor(s, v)
		}
		return holds
	})
	if empty {
		return r.Target != CompareValue && r.holdsFor(s, &version{})
	}
	return holds
}

// holdsFor follows etcd also for numbers that its API does not define.
func (r *Compare) holdsFor(s *store, v *version) bool {
	order := 0
	switch r.Target {
	case CompareVersion:
		order = cmp.Compare(v.number, r.Number)
	case CompareCreateRevision:
		order = cmp.Compare(v.created, r.Number)
	case CompareModRevision:
		order = cmp.Compare(v.Revision, r.Number)
	case CompareValue:
		order = bytes.Compare(s.valueOf(v), r.Value)
	case CompareLease:
		order = cmp.Compare(v.lease, r.Number)
	}
	switch r.Result {
	case Equal:
		return order == 0
	case Greater:
		return order > 0
	case Less:
		return order < 0
	case NotEqual:
		return order != 0
	}
	return true
}

// Txn is etcd's TxnRequest, and returns Succeeded and Responses. Its operations are of the types Range,
// Put, Delete and Txn. As in etcd, the response of a nested transaction has no Revision.
type Txn struct {
	Compares         []Compare
	Success, Failure []Request
}

func (*Txn) kind() kind { return kindTxn }

func (r *Txn) code(c *codec) {
	codeList(c, &r.Compares, (*Compare).code)
	codeList(c, &r.Success, codeOperation)
	codeList(c, &r.Failure, codeOperation)
}

func codeOperation(r *Request, c *codec) { codeRequest(r, c, kindTxn) }

// Effect implements Request. It covers both branches.
func (r *Txn) Effect() Effect {
	effect := Reads
	for _, branch := range [...][]Request{r.Success, r.Failure} {
		for _, op := range branch {
			effect = max(effect, op.Effect())
		}
	}
	return effect
}

func (r *Txn) run(s *store) (Response, error) {
	res, err := r.plan(s)
	if err != nil {
		return Response{}, err
	}
	r.apply(s, &res)
	res.Revision = s.current()
	return res, nil
}

// Branch returns the operations that run after the comparisons.
func (r *Txn) Branch(succeeded bool) []Request {
	if succeeded {
		return r.Success
	}
	return r.Failure
}

// plan chooses the branches and checks their operations. All comparisons, also the nested ones, see the
// namespace as it was before the transaction.
func (r *Txn) plan(s *store) (res Response, err error) {
	res.Succeeded = true
	for i := 0; i < len(r.Compares) && res.Succeeded; i++ {
		res.Succeeded = r.Compares[i].holds(s)
	}
	ops := r.Branch(res.Succeeded)
	res.Responses = make([]Response, len(ops))
	for i := 0; i < len(ops) && err == nil; i++ {
		switch op := ops[i].(type) {
		case *Range:
			err = s.checkRevision(op.Revision)
		case *Put:
			err = op.check(s)
		case *Txn:
			res.Responses[i], err = op.plan(s)
		}
	}
	return res, err
}

// checkRevision is stricter about negative numbers than a range by itself, as it is in etcd.
func (s *store) checkRevision(revision int64) error {
	switch {
	case revision > s.Revision:
		return ErrFutureRevision
	case revision != 0 && revision < s.Compacted:
		return ErrCompacted
	}
	return nil
}

// apply completes the response that plan has begun.
func (r *Txn) apply(s *store, res *Response) {
	for i, op := range r.Branch(res.Succeeded) {
		switch op := op.(type) {
		case *Range:
			res.Responses[i], _ = op.run(s) // plan has checked its revision
		case *Put:
			res.Responses[i] = op.apply(s)
		case *Delete:
			res.Responses[i], _ = op.apply(s, func(int) bool { return true })
		case *Txn:
			op.apply(s, &res.Responses[i])
		}
	}
}
