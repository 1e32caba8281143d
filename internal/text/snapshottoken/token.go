// Package snapshottoken adds the database to the token of a client.Snapshot, which knows nothing of
// databases. kvctl and the HTTP port share this form.
package snapshottoken

import (
	"fmt"
	"strings"

	"github.com/ringfort/ringfort/internal/database"
)

// mark precedes the database. The client library never writes a tilde.
const mark = "~"

// Tag leaves the token of database 0 as it is, so that Go programs can use it too.
func Tag(db database.Number, token string) string {
	if db == 0 {
		return token
	}
	return token + mark + db.String()
}

// Split is the inverse of Tag. It leaves a damaged tag in the token, for the client to refuse.
func Split(tagged string) (database.Number, string) {
	token, tag, _ := strings.Cut(tagged, mark)
	db, err := database.Parse(tag)
	if err != nil {
		return 0, tagged
	}
	return db, token
}

// Untag returns the client's token, or an error if the snapshot is of another database.
func Untag(db database.Number, tagged string) (string, error) {
	opened, token := Split(tagged)
	if opened != db {
		return "", fmt.Errorf("the snapshot is of database %v, not %v", opened, db)
	}
	return token, nil
}
