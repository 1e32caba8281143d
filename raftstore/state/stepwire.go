package state

import "encoding/binary"

// This file encodes a step and its result for the call between two nodes.

// EncodeStep returns the encoded form of a valid OpStep.
func EncodeStep(op *Op) []byte {
	return (&Entry{Ops: []Op{*op}}).AppendTo(make([]byte, 0, EntryOverhead+OpSize(op)))
}

// DecodeStep is the inverse of EncodeStep. The operation aliases b.
func DecodeStep(b []byte) (Op, error) {
	e, err := DecodeEntry(b)
	if err != nil {
		return Op{}, err
	}
	if len(e.Ops) != 1 || e.Ops[0].Kind != OpStep {
		return Op{}, corrupt("the request does not hold one transaction step")
	}
	return e.Ops[0], nil
}

// An encoded result is its verdict u8, version uvarint and flags u8, followed by what the flags name:
//
//	detail  as the request table keeps it, but of any size
//	step    the arc's bounds and the count of applied intents as uvarints
//	fence   uvarint, unless it is 0
//	vote    failed compare and bytes read as uvarints, then the results of both branches
//	growth  of both branches, unless both are zero
const (
	resultRepeated = 1 << iota
	resultDetail
	resultStep
	resultVote
	resultFence
	resultGrowth
)

// AppendTo appends the encoded result to dst.
func (r *Result) AppendTo(dst []byte) []byte {
	step := r.Step()
	var flags byte
	setFlag(&flags, resultRepeated, r.Repeated)
	setFlag(&flags, resultDetail, r.Detail != nil)
	setFlag(&flags, resultStep, step != nil)
	setFlag(&flags, resultVote, step != nil && step.Vote != nil)
	setFlag(&flags, resultFence, step != nil && step.Fence != 0)
	setFlag(&flags, resultGrowth, flags&resultVote != 0 && (step.Vote.ThenGrowth != Growth{} || step.Vote.ElseGrowth != Growth{}))
	dst = append(binary.AppendUvarint(append(dst, byte(r.Verdict)), r.Version), flags)
	if r.Detail != nil {
		dst = r.Detail.appendTo(dst)
	}
	if step == nil {
		return dst
	}
	for _, n := range [...]int{int(step.Arc.From), int(step.Arc.To), step.Applied} {
		dst = binary.AppendUvarint(dst, uint64(n))
	}
	if step.Fence != 0 {
		dst = binary.AppendUvarint(dst, step.Fence)
	}
	if v := step.Vote; v != nil {
		dst = binary.AppendUvarint(binary.AppendUvarint(dst, uint64(v.Failed)), uint64(v.Read))
		dst = v.Else.AppendTo(v.Then.AppendTo(dst))
		if flags&resultGrowth != 0 {
			dst = v.ElseGrowth.appendTo(v.ThenGrowth.appendTo(dst))
		}
	}
	return dst
}

// DecodeResult is the inverse of Result.AppendTo. The result aliases b.
func DecodeResult(b []byte) (Result, error) {
	c := cursor{b: b}
	r := c.result(resultRepeated | resultDetail | resultStep | resultVote | resultFence | resultGrowth)
	return r, c.finish("result of a transaction step")
}

func (c *cursor) result(allowed byte) Result {
	r := Result{Verdict: Verdict(c.byte()), Version: c.limited(MaxVersion)}
	flags := c.byte()
	if flags&^allowed != 0 {
		c.invalidate()
	}
	if r.Repeated = flags&resultRepeated != 0; !c.ok() || flags&resultDetail == 0 {
		return r
	}
	r.Detail = new(Detail)
	if r.Detail.decode(c); flags&resultStep == 0 {
		return r
	}
	step := new(StepResult)
	step.Arc.From, step.Arc.To, step.Applied = c.slot(), c.slot(), int(c.limited(MaxTxnOps))
	if flags&resultFence != 0 {
		step.Fence = c.limited(MaxVersion)
	}
	if r.Detail.Step = step; flags&resultVote != 0 {
		step.Vote = &Vote{
			Failed: int(c.limited(MaxTxnOps)), Read: int(c.limited(MaxTxnRead)), Then: c.result(resultDetail), Else: c.result(resultDetail),
		}
		if flags&resultGrowth != 0 {
			step.Vote.ThenGrowth, step.Vote.ElseGrowth = c.growth(), c.growth()
		}
	}
	return r
}
