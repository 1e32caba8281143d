package client

import "context"

// Transaction is a transaction that runs once. Read and write with the methods of [Tx], and end it with
// [Transaction.Commit] or [Transaction.Rollback]. It is not safe for concurrent use.
//
// It never returns values that did not exist together. If other writers have made that impossible, the read
// returns [ErrConflict], and so do all later reads and Commit. After the transaction has ended, reads return
// [ErrTxDone]. Put, Delete and Add cannot return an error. They then write nothing and log that, and [Tx.Err]
// returns ErrTxDone.
type Transaction struct {
	*Tx
	call  txCall
	trace trace
}

// Begin starts a strictly serializable transaction on keys in any slots.
//
//	tx, err := c.Begin(ctx)
//	if err != nil {
//		return err
//	}
//	defer tx.Rollback()
//	// Read and write through tx.
//	return tx.Commit()
//
// The transaction locks nothing until it commits, and has no time limit. ctx applies to all its reads and
// to the commit. If ctx has no deadline, the client's timeout bounds each of them.
//
// Nothing protects the transaction from other writers, so on busy keys it can fail every time. Prefer
// [Client.Update] if the work can be repeated, and [Client.Snapshot] if it only reads.
//
// Begin has the limits of Update, and accepts [WithGuard], [WithResult], [WithSession], [Explain] and [WithoutRequestID].
func (c *Client) Begin(ctx context.Context, opts ...WriteOption) (*Transaction, error) {
	t := new(Transaction)
	ctx, t.trace = c.trace(ctx, verbBegin, 0)
	connecting, cancel := c.withTimeout(ctx)
	defer cancel()
	err := t.call.init(connecting, c, verbBegin, &t.trace, opts)
	if err == nil {
		err = t.call.checkAlive(ctx)
	}
	if err != nil {
		t.trace.end(nil, &err)
		return nil, err
	}
	t.Tx = newTx(ctx, &t.call)
	return t, nil
}

// Commit applies all writes atomically, provided that nothing that the transaction has read has changed.
// Otherwise it writes nothing and returns [ErrConflict]. A transaction without writes has no conflict here,
// because its reads are already known to be consistent.
//
// If an earlier read or write has failed, Commit returns that error. If the error matches [ErrInDoubt], the
// writes may have been applied. The transaction has ended in any case, and another Commit returns [ErrTxDone].
func (t *Transaction) Commit() (err error) {
	if t.ended {
		return t.err
	}
	defer func() { t.end(err) }()
	if t.err != nil {
		return t.err
	}
	if err := t.call.checkAlive(t.ctx); err != nil {
		return err
	}
	ctx, cancel := t.call.client.withTimeout(t.ctx)
	defer cancel()
	if len(t.writes) == 0 {
		return t.checkGuards(ctx)
	}
	found, err := t.commitIfUnchanged(ctx, nil)
	if found.name != "" {
		return t.conflict(found, nil)
	}
	return err
}

// Rollback discards the writes. It sends nothing, and has no effect after the transaction has ended.
func (t *Transaction) Rollback() {
	if !t.ended {
		t.end(nil)
	}
}

func (t *Transaction) end(err error) {
	t.ended, t.err = true, &Error{Op: verbBegin.String(), Kind: ErrTxDone}
	t.call.report(1, t.changed)
	t.trace.info.Keys = len(t.reads) + len(t.writes)
	t.trace.end(nil, &err)
}
