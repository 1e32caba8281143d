package main

import (
	"context"
	"fmt"
	"slices"
	"strings"
)

const (
	kib = 1 << 10
	// cachedKeys are few enough for the caches of all systems.
	cachedKeys = 10_000
	// largeKeys is the number of keys that the puts of large values overwrite.
	largeKeys = 4000
	// longerForLarge stretches their rounds, which would otherwise end before a memtable is flushed.
	longerForLarge = 3
)

// tableRow is one request through one interface.
type tableRow struct {
	via       access
	name      string
	shape     shape
	operation operation

	headline  bool   // the README shows it
	large     bool   // each request is one put of a large value
	keys      int    // how many of the keys it uses; 0 for all
	valueSize int    // 0 for the default
	preload   string // the prefix of keys to write beforehand
	prepare   func(context.Context, store) error
	dial      dialer    // wraps the client objects of the interface
	audience  *audience // watches that are open meanwhile
}

// label is what -rows matches.
func (r tableRow) label() string {
	label := fmt.Sprintf("%s: %s, %s", r.via.name, r.name, r.shape)
	if r.headline {
		label += ", headline"
	}
	return label
}

// by is a row for so many callers, each with its own client object.
func by(clients int, name string, op operation) tableRow {
	return tableRow{name: name, shape: shape{clients, clients}, operation: op}
}

func (r tableRow) among(keys int) tableRow {
	r.keys = keys
	return r
}

func (r tableRow) sharing(clients int) tableRow {
	r.shape.clients = clients
	return r
}

func (r tableRow) dialing(dial dialer) tableRow {
	r.dial = dial
	return r
}

func (r tableRow) beside(a audience) tableRow {
	r.audience = &a
	return r
}

func (r tableRow) after(prepare func(context.Context, store) error) tableRow {
	r.prepare = prepare
	return r
}

func headline(r tableRow) tableRow {
	r.headline = true
	return r
}

func through(via access, rows ...tableRow) []tableRow {
	for i := range rows {
		rows[i].via = via
	}
	return rows
}

func largePutRow(size int) tableRow {
	r := by(16, fmt.Sprintf("Put of %d KiB", size/kib), putUnder("large/")).among(largeKeys)
	r.large, r.valueSize = true, size
	return r
}

func largeGetRow() tableRow {
	r := by(16, "Get of 64 KiB", getUnder("blob/")).among(100)
	r.preload, r.valueSize = "blob/", 64*kib
	return r
}

// fanoutRow has one writer, which waits until all watchers have each change.
func fanoutRow(name string, watches, clients int) tableRow {
	f := &fanout{watchers: int64(watches)}
	return by(1, name, f.change).beside(audience{watches, clients, func(int) string { return fanoutKey }, f.received})
}

// tableRows are in the order in which they run. The puts of large values come last, because they
// displace the other keys from the caches.
func tableRows() []tableRow {
	get := func(clients int) tableRow { return by(clients, "Get", getUnder("")) }
	put := func(clients int) tableRow { return by(clients, "Put", putUnder("")) }
	var (
		listTen      = by(16, "List ten keys", listRandomPrefix)
		listThousand = by(16, "List 1,000 cached keys", listRandomThousand).among(cachedKeys)
		count        = by(16, "Count 1,000 cached keys", countRandomThousand).among(cachedKeys)
		commit       = by(16, "Write two keys atomically", commitTwoKeys)
		getHundred   = by(16, "Get 100 keys", getKeys(100))
		remove       = by(16, "Put and delete", putAndDelete).among(cachedKeys)
		watched      = by(16, "Put until a watch has it", changeWatchedKey).among(100).dialing(dialWatcher)
		idle         = audience{1000, 10, func(i int) string { return fmt.Sprintf("other/%d/", i) }, func([]byte) {}}
	)
	// A process for each request keeps both cores busy with few callers.
	few := func(r tableRow) tableRow {
		r.shape = shape{2, 2}
		return r
	}
	return slices.Concat(
		through(goClient,
			headline(get(64)), get(1), get(256).sharing(1), by(16, "Get from any replica", getStale), getHundred, largeGetRow(),
			headline(listTen), headline(listThousand), headline(count), by(16, "First 100 of all keys", listFirstPage),
			by(16, "Two reads from a snapshot", readFromSnapshot), by(16, "Open a client, get, close", openGetClose).dialing(dialOpener),
			headline(put(64)), put(1), put(256).sharing(1), by(16, "Put 100 keys", putKeys(100)),
			by(16, "Put with a key of 1 KiB", putUnder(strings.Repeat("k", kib))).among(largeKeys),
			by(16, "Put with a TTL", putWithTTL).among(cachedKeys), remove, by(16, "Put ten keys, delete their range", putAndDeleteRange),
			headline(commit), by(16, "Transfer", transferBetweenAccounts),
			headline(by(16, "Transfer among ten hot keys", transferBetweenAccounts).among(hotAccounts)),
			by(64, "Transfer among ten hot keys", transferBetweenAccounts).among(hotAccounts),
			by(16, "Update one hot key", updateOneKey), by(64, "Update one hot key", updateOneKey),
			by(16, "Begin, read, write, commit", beginAndCommit), by(16, "Read a range and write", summarizeRandomPrefix).among(cachedKeys),
			by(16, "Lock and unlock", lockAndUnlock).among(cachedKeys).dialing(dialLocker),
			by(16, "Lock and unlock one hot lock", lockAndUnlock).among(1).dialing(dialLocker),
			by(16, "Register and remove an ephemeral key", registerAndRemove).among(cachedKeys),
			by(16, "Start a client's only watch", startWatch), by(16, "Start a watch beside another", startWatch).dialing(dialWatcher),
			watched, fanoutRow("Put until 1,000 watches of one client have it", 1000, 1), fanoutRow("Put until 100 clients have it", 100, 100),
			by(16, "Put beside 1,000 idle watches", putUnder("")).beside(idle)),
		through(etcdPort,
			get(64), get(1), get(256).sharing(1), by(16, "Get from any replica", getStale), largeGetRow(),
			listTen, listThousand, count, by(16, "First 100 of all keys", listFirstPage),
			put(64), put(1), put(256).sharing(1), by(16, "Put 100 keys", putKeys(100)), by(16, "Put with a TTL", putWithTTL).among(cachedKeys),
			commit, by(16, "Begin, read, write, commit", beginAndCommit), by(16, "Put ten keys, delete their range", putAndDeleteRange),
			by(16, "Lock and unlock", lockAndUnlock).among(cachedKeys).dialing(dialLocker),
			watched, fanoutRow("Put until 1,000 watches of one client have it", 1000, 1), fanoutRow("Put until 1,000 watches of 100 clients have it", 1000, 100)),
		through(plainGRPC, get(16), largeGetRow(), listTen, listThousand, put(16), commit, watched),
		through(plainHTTP, get(16), getHundred, largeGetRow(), listTen, listThousand, count, put(16), remove, commit, watched),
		through(redisPlain, get(16), getHundred, largeGetRow(), put(16), commit),
		through(redisSlotted, get(16), put(16)),
		through(redisOnly, redisRows()...),
		through(commandLine, few(get(1)), few(listThousand), few(count), few(put(1)), few(commit)),
		through(goClient, headline(largePutRow(4*kib)), headline(largePutRow(16*kib)), headline(largePutRow(40*kib)), headline(largePutRow(64*kib))),
		through(etcdPort, largePutRow(4*kib), largePutRow(64*kib)),
		through(plainGRPC, largePutRow(64*kib)),
		through(plainHTTP, largePutRow(64*kib)),
		through(redisPlain, largePutRow(64*kib)),
	)
}
