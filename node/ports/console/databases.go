package console

import (
	"cmp"
	"net/url"
	"slices"

	"github.com/ringfort/ringfort/internal/database"
	"github.com/ringfort/ringfort/internal/kverr"
	"github.com/ringfort/ringfort/node/auth/access"
)

// keySpace is the database that a page shows. It makes the URLs of the data pages, so that no link or form
// leads to the key of the same name in another database.
type keySpace database.Number

// selectDatabase makes the rest of the request use a database, or database 0 if the number is empty.
func (r *request) selectDatabase(number string) error {
	db, err := database.Parse(cmp.Or(number, "0"))
	if err != nil || db == database.All {
		return kverr.New(kverr.Invalid, "the database must be a number from 0 to %d", database.Count-1)
	}
	r.db, r.ctx = keySpace(db), database.With(r.ctx, db)
	return nil
}

// firstReadableDatabase returns 0 if the user may read no key at all.
func (r *request) firstReadableDatabase() keySpace {
	for db := range database.Number(database.Count) {
		if r.opts.Executor.ReadsAll(r.ctx, db) || len(r.opts.Gate.ReadablePrefixes(access.From(r.ctx), db)) > 0 {
			return keySpace(db)
		}
	}
	return 0
}

// Choices returns all databases.
func (keySpace) Choices() (all []keySpace) {
	for db := range keySpace(database.Count) {
		all = append(all, db)
	}
	return all
}

// URL returns a path with the database and with parameters, which are pairs of a name and a value.
func (s keySpace) URL(path string, pairs ...string) string {
	query := url.Values{}
	if s != 0 {
		query.Set("database", database.Number(s).String())
	}
	for pair := range slices.Chunk(pairs, 2) {
		query.Set(pair[0], pair[1])
	}
	return (&url.URL{Path: path, RawQuery: query.Encode()}).String()
}

// KeyURL returns the page of a key.
func (s keySpace) KeyURL(key string) string { return s.URL("/ui/data/key", "key", key) }

// watchURL returns the stream of the changes of a key or a prefix.
func (s keySpace) watchURL(param, value string) string {
	return s.URL("/v1/watch", "any_type", "true", param, value)
}

// namedKey is a key as its clients know it.
type namedKey struct {
	Database keySpace
	Name     string
	// Namespace says that Name is that of an etcd namespace, which has no page of a key.
	Namespace bool
}

// splitKey takes a stored key, which is how the cluster's diagnostics name one.
func splitKey(stored string) namedKey {
	if name, is := database.NamespaceOf(stored); is {
		return namedKey{Name: name, Namespace: true}
	}
	db, key := database.Split(stored)
	return namedKey{Database: keySpace(db), Name: key}
}
