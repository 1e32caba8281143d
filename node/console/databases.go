package console

import (
	"cmp"
	"net/url"
	"slices"

	"github.com/ringfort/ringfort/internal/database"
	"github.com/ringfort/ringfort/internal/kverr"
)

// keySpace is the database that a page shows. It makes the URLs of the data pages, so that no link or form
// leads to the key of the same name in another database.
type keySpace database.Number

func keySpaceOf(query url.Values) (keySpace, error) {
	db, err := database.Parse(cmp.Or(query.Get("database"), "0"))
	if err != nil || db == database.All {
		return 0, kverr.New(kverr.Invalid, "the database must be a number from 0 to %d", database.Count-1)
	}
	return keySpace(db), nil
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
}

// splitKey takes a stored key, which is how the cluster's diagnostics name one.
func splitKey(stored string) namedKey {
	db, key := database.Split(stored)
	return namedKey{keySpace(db), key}
}
