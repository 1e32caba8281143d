package state

// maxHeldTxnBytes bounds what a txnWriter hides from the size of a batch.
const maxHeldTxnBytes = 256 << 10

// txnWriter holds new intents and transaction records back until the end of a batch. Most of them last
// for a few entries, so a replica that applies many entries at once never writes them. The state after
// the batch is the same (RS4).
type txnWriter struct {
	held  map[txnKey][]byte // neither the store nor the batch has these keys
	bytes int               // of all values that were held since the last flush
	key   []byte            // scratch
}

// set may keep the value. isNew says that the key has none yet.
func (t *txnWriter) set(w Writer, key txnKey, value []byte, isNew bool) error {
	if !isNew && t.held[key] == nil {
		return w.Set(t.encode(key), value)
	}
	if t.held == nil {
		t.held = make(map[txnKey][]byte)
	}
	t.held[key] = value
	t.bytes += len(value)
	if t.bytes > maxHeldTxnBytes {
		return t.flush(w)
	}
	return nil
}

func (t *txnWriter) delete(w Writer, key txnKey) error {
	if t.held[key] == nil {
		return w.Delete(t.encode(key))
	}
	delete(t.held, key)
	return nil
}

func (t *txnWriter) flush(w Writer) error {
	for key, value := range t.held {
		if err := w.Set(t.encode(key), value); err != nil {
			return err
		}
	}
	t.held, t.bytes = nil, 0 // a map that one large transaction has grown would slow down every later flush
	return nil
}

func (t *txnWriter) encode(key txnKey) []byte {
	t.key = key.appendTo(t.key[:0])
	return t.key
}
