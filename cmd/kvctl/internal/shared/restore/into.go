package restore

import (
	"bytes"
	"context"
	"fmt"

	"github.com/ringfort/ringfort/client"
	"github.com/ringfort/ringfort/cluster/backup/restores"
	"github.com/ringfort/ringfort/cmd/kvctl/internal/cmdenv"
	"github.com/ringfort/ringfort/cmd/kvctl/internal/exit"
	"github.com/ringfort/ringfort/cmd/kvctl/internal/output"
	"github.com/ringfort/ringfort/internal/database"
)

// destination parses --into-prefix and --into-database. It returns nil without them.
func (f Flags) destination(only restores.Selection) (*restores.Destination, error) {
	if f.intoPrefix == "" && f.intoDatabase == "" {
		return nil, nil
	}
	if only.Database == nil {
		return nil, exit.Usagef("select them with --prefix or --database NUMBER", "--into-prefix and --into-database need the keys of one database")
	}
	into := &restores.Destination{Database: *only.Database, Prefix: only.Prefix}
	if f.intoDatabase != "" {
		db, err := database.Parse(f.intoDatabase)
		if err != nil || db == database.All {
			return nil, exit.Usagef("", "--into-database: %q is not a number from 0 to %d", f.intoDatabase, database.Count-1)
		}
		into.Database = db
	}
	if f.intoPrefix != "" {
		prefix, err := f.Decode("--into-prefix", f.intoPrefix)
		if err != nil {
			return nil, err
		}
		into.Prefix = []byte(prefix)
	}
	if into.Database == *only.Database && bytes.Equal(into.Prefix, only.Prefix) {
		return nil, exit.Usagef("omit --into-prefix and --into-database to restore the keys in place", "the destination is the same as the source")
	}
	return into, nil
}

// checkDestination keeps a restore from mixing its keys with live ones, or with those of another time (BK6).
// It also fails if the cluster does not have the database, or if the user may not read the destination.
func checkDestination(ctx context.Context, env *cmdenv.Env, only restores.Selection, mayHaveKeys bool) error {
	db, keys := database.All, client.Prefix(string(only.Prefix))
	hint := "add --if-absent to restore only the keys that are missing, or --overwrite to replace the existing keys with their old values too"
	switch into := only.Into; {
	case into != nil:
		db, keys = into.Database, client.Prefix(string(into.Prefix))
		hint = "choose another destination, or add --if-absent to keep its keys and to complete an interrupted restore"
		if !bytes.Equal(hashTagPart(only.Prefix), hashTagPart(into.Prefix)) {
			env.Out.Note("--into-prefix changes the hash tags, which decide which of the restored keys share a slot")
		}
	case only.Database != nil:
		db = *only.Database
	}
	if only.Into == nil && only.Slots.Valid() {
		keys = keys.InSlots(only.Slots)
	}
	return env.WithDatabase(ctx, db, func(c *client.Client) error {
		for item, err := range c.Scan(ctx, keys, client.Piecewise(), client.KeysOnly(), client.AnyType(), client.Limit(1)) {
			if err != nil {
				return fmt.Errorf("nothing was written: check the destination: %w", err)
			}
			if !mayHaveKeys {
				key := output.DescribeKey(string(db.Store([]byte(item.Key))))
				return &exit.Error{Code: exit.Conflict, Err: fmt.Errorf("the destination is not empty: it has the key %s, for example", key), Hint: hint}
			}
		}
		return nil
	})
}

// hashTagPart returns what a prefix contributes to the hash tags of its keys, with the braces.
func hashTagPart(prefix []byte) []byte {
	open := bytes.IndexByte(prefix, '{')
	if open < 0 {
		return nil
	}
	return bytes.SplitAfterN(prefix[open:], []byte("}"), 2)[0]
}
