package client

import (
	"github.com/ringfort/ringfort/internal/keyrange"
	"github.com/ringfort/ringfort/internal/txnsize"
	"github.com/ringfort/ringfort/shardmap"
)

// measure counts a range once, and once more for the version of each of its shards.
func (tx *Tx) measure(keys Keys) error {
	if tx.measured[keys] {
		return nil
	}
	if tx.measured == nil {
		tx.measured = make(map[Keys]bool)
	}
	tx.measured[keys] = true
	tx.scanParts += 1 + len(tx.rounds.client.topology.currentLayout().within([]shardmap.Arc{keys.arc()}))
	tx.scanBytes += len(keys.from) + len(keys.to)
	return tx.checkSize(len(tx.reads))
}

// checkSize always allows the scans that release 0.6.0 allowed, however many shards they have.
func (tx *Tx) checkSize(keys int) error {
	if len(tx.measured) <= keyrange.FewRanges || txnsize.Of(tx.scanParts+keys, tx.scanBytes) <= txnsize.MaxBytes {
		return nil
	}
	return tooLarge(tx.rounds.verb, "", "%d scans and %d keys exceed the size of a transaction, in which a scan counts once for each of its shards; "+
		"read less at a time, or use hash tags", len(tx.measured), keys)
}
