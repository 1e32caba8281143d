package access

import (
	"fmt"
	"slices"

	adminv1 "github.com/ringfort/ringfort/api/admin/v1"
	"github.com/ringfort/ringfort/internal/database"
)

// byDatabase has the prefixes that a user may read, or write, in each database (DB5). No rule adds to
// the entry of database.Namespaces, whose stored keys hold whole namespaces.
type byDatabase [insideNamespace + 1]prefixes

// insideNamespace is the entry for the keys of the user's own etcd namespace.
const insideNamespace = database.Namespaces + 1

var everyKey = prefixes{""}

func (g *grants) addRules(db database.Number, rules []*adminv1.AccessRule) {
	if db == database.Namespaces {
		db = insideNamespace
	}
	for _, rule := range rules {
		if rule.GetRead() {
			g.read[db] = append(g.read[db], string(rule.GetPrefix()))
		}
		if rule.GetWrite() {
			g.write[db] = append(g.write[db], string(rule.GetPrefix()))
		}
	}
}

// compile prepares the prefixes for searches. A role for backups or restores of all keys covers every
// database, so that it keeps working when an application begins to use another one.
func (b *byDatabase) compile(rights rightSet) {
	all := rights.has(Grant) || rights.has(Backup) && slices.Contains(b[0], "")
	for db := range b {
		if b[db] = compile(b[db]); all {
			b[db] = everyKey
		}
	}
}

// uncovered returns a database in which the prefixes do not cover [from, to) of db, if there is one. All
// needs only the numbered ones, because scans and watches leave out the namespaces for those who lack them.
func (b *byDatabase) uncovered(db database.Number, from, to []byte) (database.Number, bool) {
	if db != database.All {
		return db, !b[db].cover(from, to) && !b[db].coverQueueRange(from, to)
	}
	i := slices.IndexFunc(b[:database.Count], func(ps prefixes) bool { return !ps.cover(nil, nil) })
	return database.Number(i), i >= 0
}

// inDatabase returns the words and the flag with which a refusal names the database of a stored key.
func inDatabase(stored []byte) (words, flag string) {
	db, _ := database.Split(stored)
	if db == 0 {
		return "", ""
	}
	if db == database.Namespaces {
		return " in the stored form of the etcd namespaces", " --may backup"
	}
	return fmt.Sprintf(" in database %d", db), fmt.Sprintf(" --databases %d", db)
}
