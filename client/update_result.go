package client

import "strconv"

// WithResult makes [Client.Update] or [Client.Begin] store the result of a successful commit in *r. It has one
// entry in Results for each key that was written, in the order of their first writes. Each has the key's new
// version and, if its last write was [Tx.Add], the sum. Other calls reject this option.
func WithResult(r *TxnResult) WriteOption { return resultOption{r} }

type resultOption struct{ into *TxnResult }

func (resultOption) write(p *params) { p.reject("WithResult applies only to Update and Begin") }

func (t *txTerms) setResult(r TxnResult) {
	if t.resultInto != nil {
		*t.resultInto = r
	}
}

// reportCommit takes a commit that has succeeded.
func (tx *Tx) reportCommit(t *Txn, one *call) {
	if tx.terms.resultInto == nil {
		return
	}
	r := t.result(one)
	for i := range r.Results {
		if op := &t.then[i]; op.isSum {
			r.Results[i].Number, _ = strconv.ParseInt(string(op.value), 10, 64) // addTo has made it
		}
	}
	tx.terms.setResult(r)
}
