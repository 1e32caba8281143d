package sim

import (
	"context"
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"strings"

	"github.com/ringfort/ringfort/client"
)

const (
	ledgerDirectories = 3
	ledgerFiles       = 3 // in each directory
	ledgerTotal       = 12
	// archiveKeys are more than the first pages of a scan.
	archiveKeys = 1200
	archive     = "b/"
)

// writtenLedgers surround the archive, which nobody writes. The last one is in a single slot.
var writtenLedgers = []string{"a/", "c/", "d/", "{e}/"}

func ledgerKey(rng *rand.Rand, prefix string) string {
	return fmt.Sprintf("%s%d/%d", prefix, rng.IntN(ledgerDirectories), rng.IntN(ledgerFiles))
}

// transfer is the next state of a ledger. A value has a letter for each coin, and the time of its write.
type transfer struct {
	values  map[string]string
	changed []string
	stamp   tick
}

func (t *transfer) coins(key string) int { return strings.Count(t.values[key], "o") }

// set deletes a key without coins.
func (t *transfer) set(key string, coins int) {
	t.values[key] = fmt.Sprint(strings.Repeat("o", coins), t.stamp)
	if coins == 0 {
		delete(t.values, key)
	}
	if !slices.Contains(t.changed, key) {
		t.changed = append(t.changed, key)
	}
}

func (t *transfer) move(from, to string, coins int) {
	t.set(from, t.coins(from)-coins)
	t.set(to, t.coins(to)+coins)
}

func (t *transfer) commit(ctx context.Context, kv *client.Client) error {
	txn := kv.Txn()
	for _, key := range t.changed {
		if value, exists := t.values[key]; exists {
			txn.Then(client.OpPut(key, []byte(value)))
		} else {
			txn.Then(client.OpDelete(key))
		}
	}
	_, err := txn.Commit(ctx, client.CrossSlot())
	return err
}

// openLedger writes the first state.
func (r *readerScenario) openLedger(prefix string) error {
	t := &transfer{values: make(map[string]string)}
	if prefix == archive {
		for i := range archiveKeys {
			t.set(fmt.Sprintf("%s%d/%d", prefix, i%ledgerDirectories, i/ledgerDirectories), 1)
		}
	} else {
		t.set(prefix+"0/0", ledgerTotal)
	}
	l := &ledger{prefix: prefix}
	l.record(t.values, 0, 0)
	r.ledgers = append(r.ledgers, l)
	return t.commit(context.Background(), r.clients[0])
}

// write makes one transfer, or only gives a key a new stamp. It returns the name of the call.
func (a *actor) write(l *ledger) (string, error) {
	old := l.current()
	t := &transfer{values: maps.Clone(old.values), stamp: a.now()}
	from, to := old.keys[a.rng.IntN(len(old.keys))], ledgerKey(a.rng, l.prefix)
	var name string
	var err error
	sent := a.now()
	switch a.rng.IntN(4) {
	case 0:
		name = "Put"
		t.set(from, t.coins(from))
		_, err = a.kv.Put(a.ctx, from, []byte(t.values[from]))
	case 1:
		name = soleWriter
		err = a.emptyDirectory(l, t, directoryOf(from), to)
	default:
		name = "Txn"
		t.move(from, to, 1+a.rng.IntN(t.coins(from)))
		err = t.commit(a.ctx, a.kv)
	}
	if err == nil {
		l.record(t.values, sent, a.now())
	}
	return name, err
}

// emptyDirectory moves all coins of a directory in a transaction whose keys nobody else writes.
func (a *actor) emptyDirectory(l *ledger, t *transfer, directory, to string) error {
	seen := a.newSighting(soleWriter, a.now())
	tx, err := a.kv.Begin(a.ctx)
	if err != nil {
		return err
	}
	defer tx.Rollback()
	err = a.readsOf(seen, tx.Tx, a.rng.Uint64(), l.prefix, archive).some()
	seen.to = a.now()
	if err != nil {
		return err
	}
	if _, err := tx.DeleteRange(client.Prefix(directory)); err != nil {
		return err
	}
	for _, key := range l.current().between(directory, prefixEnd(directory)) {
		t.move(key, to, t.coins(key))
	}
	tx.Put(to, []byte(t.values[to]))
	return tx.Commit()
}
