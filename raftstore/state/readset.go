package state

import "github.com/ringfort/ringfort/shardmap"

// KeysRead returns the database keys of the values that applying an entry is expected to read. It is
// a hint for prefetching: it leaves out the steps of cross-shard transactions, and is empty for an
// entry that cannot be decoded.
func KeysRead(shard shardmap.ShardID, entry []byte) (keys [][]byte) {
	e, err := DecodeEntry(entry)
	if err != nil {
		return nil
	}
	for i := range e.Ops {
		op := &e.Ops[i]
		if !op.reads() || op.Kind == OpStep || op.Kind == OpLeasePrefixes {
			continue
		}
		var d decision
		d.note(op)
		for _, k := range d.keys {
			keys = append(keys, DataKey(nil, SlotFor(shard, op.Key), k.key))
		}
	}
	return keys
}
