package keys

import (
	"context"
	"errors"
	"fmt"
	"strconv"
	"strings"
	"time"

	"github.com/ringfort/ringfort/client"
	"github.com/ringfort/ringfort/cmd/kvctl/internal/exit"
	"github.com/ringfort/ringfort/cmd/kvctl/internal/output"
	"github.com/ringfort/ringfort/cmd/kvctl/internal/shared/keyspace"
)

// Verbs that take one key take several too, and then print a line or an object for each,
// as scan does, in the order in which they were typed.

func (l *lines) getLine(item client.Item, seen client.Token) error {
	if l.output == "json" || l.output == "ndjson" {
		return l.object(readObject(l.Coding, item, seen))
	}
	return l.line(l.cell(item.Key), l.cell(string(item.Value)))
}

// missing is the error for those keys that have no value, when the others were printed.
func missing(op string, keys []string) error {
	if len(keys) == 0 {
		return nil
	}
	return &exit.Error{Code: exit.NotFound, Err: fmt.Errorf("%s %s: key not found", op, strings.Join(output.Strings(keys, strconv.Quote), ", "))}
}

func getSeveral(ctx context.Context, printer *output.Printer, c *client.Client, coding output.Coding, keys []string, how keyspace.ReadOptions) error {
	session := client.NewSession()
	results, err := c.GetMany(ctx, keys, append(how.ReadMany(), client.WithSession(session))...)
	out := newLines(printer, coding)
	var without []string
	for i, r := range results {
		if errors.Is(r.Err, client.ErrNotFound) {
			without = append(without, keys[i])
		}
		if r.Err != nil {
			continue // unless it is for want of a value, err is one of them
		}
		if printing := out.getLine(r.Item, session.Token()); err == nil {
			err = printing
		}
	}
	if err := out.end(err); err != nil {
		return err
	}
	return missing("get", without)
}

func ttlSeveral(ctx context.Context, printer *output.Printer, c *client.Client, coding output.Coding, keys []string, how keyspace.ReadOptions) error {
	results, failed := c.GetMany(ctx, keys, append(how.ReadMany(), client.KeysOnly())...)
	lifetimes, now := keyspace.Lifetimes{Client: c}, time.Now()
	out := newLines(printer, coding)
	var without []string
	for i, r := range results {
		key, err := keys[i], r.Err
		result := client.TTLResult{Limited: !r.Item.Expires.IsZero(), Expires: r.Item.Expires, Version: r.Item.Version}
		if result.Limited {
			result.Left = max(0, lifetimes.Left(ctx, r.Item, now))
		}
		switch {
		case errors.Is(err, client.ErrNotFound):
			without, err = append(without, key), nil
		case err != nil:
		case printer.WantsJSON():
			err = out.object(ttlObject(coding, key, result))
		default:
			err = out.line(out.cell(key), ttlText(printer, result))
		}
		if err != nil {
			return out.end(err)
		}
	}
	if err := out.end(failed); err != nil {
		return err
	}
	return missing("ttl", without)
}

func deleteSeveral(ctx context.Context, printer *output.Printer, c *client.Client, coding output.Coding, keys []string) error {
	session := client.NewSession()
	results, err := c.DeleteMany(ctx, keys, client.WithSession(session))
	out := newLines(printer, coding)
	deleted := 0
	for i, r := range results {
		if r.Err != nil {
			continue // one of them is err
		}
		deleted++
		if printer.WantsJSON() {
			if err := out.object(output.Object{coding.Field("key", keys[i]), {"version", r.Version}, {"token", session.Token().String()}}); err != nil {
				return output.Applied(err)
			}
		}
	}
	switch {
	case err != nil:
		printer.Note("%d of %d keys were deleted", deleted, len(keys))
		return out.end(err)
	case printer.Format == "table":
		return output.Applied(printer.Println("OK"))
	}
	return output.Applied(out.end(nil))
}
