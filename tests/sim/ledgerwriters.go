package sim

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"strings"
	"time"

	"github.com/ringfort/ringfort/client"
	"github.com/ringfort/ringfort/raftstore/group"
	"github.com/ringfort/ringfort/shardmap"
)

const (
	ledgerDirectories = 3
	ledgerFiles       = 3 // in each directory
	ledgerTotal       = 12
	// archiveKeys are more than the first pages of a scan.
	archiveKeys = 1200
	archive     = "b/"
	// expiring has one key or none, and tagged is in a single slot.
	expiring    = "f/"
	expiringKey = expiring + "0/0"
	tagged      = "{e}/"
	// lone is the only ledger of its database, so DBSIZE counts its keys.
	lone         = "Lone/"
	loneDatabase = 1
	// shardTimeError is how far the time of a shard may be from the true time. A new leader reads the
	// clocks of the voters through the network.
	shardTimeError = 10 * time.Millisecond
)

var (
	// writtenLedgers surround the archive.
	writtenLedgers = []string{"a/", "c/", "d/", tagged}
	// commonLedgers are those of the default database.
	commonLedgers = append([]string{archive, expiring}, writtenLedgers...)
)

func ledgerKey(rng *rand.Rand, prefix string) string {
	key := fmt.Sprintf("%s%d/%d", prefix, rng.IntN(ledgerDirectories), rng.IntN(ledgerFiles))
	if prefix == expiring {
		return expiringKey
	}
	return key
}

// possibleKeys returns all keys that the writers of some ledgers use.
func possibleKeys(prefixes ...string) (keys []string) {
	for _, prefix := range prefixes {
		for i := range ledgerDirectories * ledgerFiles {
			keys = append(keys, fmt.Sprintf("%s%d/%d", prefix, i/ledgerFiles, i%ledgerFiles))
		}
	}
	return keys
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
func (r *readerScenario) openLedger(kv *client.Client, prefix string) (*ledger, error) {
	t := &transfer{values: make(map[string]string)}
	l := &ledger{prefix: prefix, expires: prefix == expiring}
	r.ledgers = append(r.ledgers, l)
	switch prefix {
	case expiring:
		l.record(nil, 0, 0)
		return l, nil
	case archive:
		for i := range archiveKeys {
			t.set(fmt.Sprintf("%s%d/%d", prefix, i%ledgerDirectories, i/ledgerDirectories), 1)
		}
	default:
		t.set(prefix+"0/0", ledgerTotal)
	}
	l.record(t.values, 0, 0)
	return l, t.commit(context.Background(), kv)
}

// change records the next state of a ledger, if the write succeeds.
func (a *actor) change(l *ledger, write func(*transfer) error) error {
	sent := a.now()
	t := &transfer{values: maps.Clone(l.current().values), stamp: sent}
	err := write(t)
	if err == nil {
		l.record(t.values, sent, a.now())
	}
	return err
}

// write changes a ledger, and returns the name of the call.
func (a *actor) write(l *ledger) (string, error) {
	keys := l.current().keys
	from, to := keys[a.rng.IntN(len(keys))], ledgerKey(a.rng, l.prefix)
	switch kind := a.rng.IntN(4); {
	case kind == 0: // no moment has the second put without the first
		return "Put", errors.Join(a.restamp(l, from), a.restamp(l, keys[a.rng.IntN(len(keys))]))
	case kind == 1 && l.prefix != lone:
		return soleWriter, a.change(l, func(t *transfer) error { return a.emptyDirectory(l, t, directoryOf(from), to) })
	}
	return "Txn", a.change(l, func(t *transfer) error {
		t.move(from, to, 1+a.rng.IntN(t.coins(from))) // moving all coins to a new key is a rename
		return t.commit(a.ctx, a.kv)
	})
}

func (a *actor) restamp(l *ledger, key string) error {
	return a.change(l, func(t *transfer) error {
		t.set(key, t.coins(key))
		_, err := a.kv.Put(a.ctx, key, []byte(t.values[key]))
		return err
	})
}

// expire writes the expiring key, and reads it as soon as it has expired, which is usually before its removal.
func (a *actor) expire(l *ledger) (string, error) {
	ttl := between(a.rng, 20*time.Millisecond, 300*time.Millisecond)
	sent := a.now()
	value := fmt.Sprint(sent)
	if _, err := a.kv.Put(a.ctx, expiringKey, []byte(value), client.WithTTL(ttl)); err != nil {
		return "Put", err
	}
	acknowledged := a.now()
	l.record(map[string]string{expiringKey: value}, sent, acknowledged)
	time.Sleep(ttl + shardTimeError)
	// A transaction that has read the key postpones its expiration, and so does a write that a stall holds up (EV1).
	for a.isLocked(expiringKey) || a.hasStalledWrites(expiringKey) {
		time.Sleep(5 * time.Millisecond)
	}
	l.record(nil, sent+tick(ttl-shardTimeError), a.now())
	if a.rng.IntN(2) == 0 {
		return expiredSnapshot, a.readSnapshot(expiredSnapshot, []string{expiring}, 1)
	}
	return expiredGet, a.during(expiredGet, func(seen *sighting) error {
		item, err := a.kv.Get(a.ctx, expiringKey, client.FromFollower())
		if err != nil && !errors.Is(err, client.ErrNotFound) {
			return err
		}
		seen.add(keyFact(expiringKey, string(item.Value)))
		return nil
	})
}

func (r *readerScenario) isLocked(key string) bool {
	for _, srv := range r.cluster.Servers {
		n := srv.Running()
		if n != nil && slices.ContainsFunc(n.Store().Groups(), func(g *group.Group) bool { return g.Locks().LockedKeys()[key] }) {
			return true
		}
	}
	return false
}

// hasStalledWrites reports whether the leader of a key has had an entry in flight for longer than shardTimeError.
func (r *readerScenario) hasStalledWrites(key string) bool {
	stalled := func(g *group.Group) bool {
		now, leads := g.ShardTime()
		return leads && g.Record().Arc.Contains(shardmap.SlotOf([]byte(key))) &&
			g.Writes().ScanTime()+uint64(shardTimeError.Microseconds()) < now
	}
	for _, srv := range r.cluster.Servers {
		if n := srv.Running(); n != nil && slices.ContainsFunc(n.Store().Groups(), stalled) {
			return true
		}
	}
	return false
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
