package console

import (
	"context"
	"slices"

	"github.com/ringfort/ringfort/client"
	"github.com/ringfort/ringfort/internal/database"
	"github.com/ringfort/ringfort/node/data/executor"
)

// occupancy says which databases have keys.
type occupancy [database.Namespaces + 1]bool

// findOccupancy reads one key of each database that has any, and skips the rest. It needs no quorum.
func findOccupancy(ctx context.Context, e *executor.Executor) (occupied occupancy, _ error) {
	from := ""
	for range len(occupied) + 2 { // database 0 also lies before and after the others
		stored, err := firstStoredKey(ctx, e, from)
		if stored == "" {
			return occupied, err
		}
		db, key := database.Split(stored)
		occupied[db] = true
		switch {
		case key != stored:
			from = database.PrefixEnd(stored[:database.PrefixBytes])
		case stored < database.Marker:
			from = database.Marker
		case database.Marked(stored): // written before there were databases
			from = stored + "\x00"
		default:
			return occupied, nil
		}
	}
	return occupied, nil
}

func firstStoredKey(ctx context.Context, e *executor.Executor, from string) (string, error) {
	for item, err := range e.ScanStored(ctx, client.All().Within(from, ""), client.KeysOnly(), client.Limit(1), client.Any()) {
		return item.Key, err
	}
	return "", nil
}

// databasesWithKeys links to those databases with keys that the user may read entirely (UI1). It returns
// nothing if that is only the current one.
func (r *request) databasesWithKeys() (links []link) {
	readable := slices.DeleteFunc(r.db.Choices(), func(db keySpace) bool { return !r.opts.Executor.ReadsAll(r.ctx, database.Number(db)) })
	if len(readable) == 0 {
		return nil
	}
	occupied := r.figures.occupancy.get(r.ctx)
	for _, db := range readable {
		if occupied.Err == nil && occupied.Value[db] {
			links = append(links, link{database.Number(db).String(), db.URL("/ui/data"), db == r.db})
		}
	}
	if len(links) == 1 && links[0].Current {
		return nil
	}
	return links
}
