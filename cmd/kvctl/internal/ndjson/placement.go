package ndjson

import (
	"cmp"
	"context"
	"errors"
	"io"

	"github.com/ringfort/ringfort/cmd/kvctl/internal/textfile"
	"github.com/ringfort/ringfort/internal/database"
)

// placement turns keys into stored keys. If the user has chosen a database, the records must not come from
// any other or from several, because they could overwrite each other or keys that the user meant to keep.
type placement struct {
	begun bool
	named bool // the first record had a database; an export leaves it out for database 0
}

// place does not return a LineError, because skipping that line would still import the wrong records.
func (p *placement) place(r *Record, chosen *database.Number) error {
	if !p.begun {
		p.begun, p.named = true, r.db != nil
	}
	const hint = "omit --database to keep the databases, or take the records of database N with: " +
		"jq -c 'select((.key or .key_base64) and (.db // 0) == N) | del(.db)' FILE"
	switch {
	case chosen == nil:
	case r.db != nil && *chosen != *r.db:
		return textfile.Errorf(hint, "line %d: key %q belongs to database %s, but --database is %s", r.Line, r.Key, r.db, chosen)
	case *chosen != 0 && p.named != (r.db != nil):
		return textfile.Errorf(hint, `line %d: key %q: only some records have "db", so --database would merge two databases`, r.Line, r.Key)
	}
	var db database.Number
	r.Key = cmp.Or(r.db, chosen, &db).Prefix([]byte(r.Key)) + r.Key
	return nil
}

// CheckDatabase reads a file to its end, and fails unless its records agree with Options.Database. It leaves
// invalid lines and incomplete input to the import.
func CheckDatabase(ctx context.Context, r io.Reader, opts Options) error {
	records := NewReader(contextReader{ctx, r})
	records.opts = opts
	for {
		switch _, err := records.Next(); {
		case err == io.EOF:
			return nil
		case errors.As(err, new(*LineError)), errors.As(err, new(*IncompleteError)):
			if !opts.SkipBad { // the import ends here too
				return nil
			}
		case err != nil:
			return err
		}
	}
}
