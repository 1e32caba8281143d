package cli

import (
	"context"
	"errors"
	"fmt"
	"strconv"
	"strings"

	"github.com/ringfort/ringfort/client"
)

// decodeAll reads the KEYs of a command line.
func (c coding) decodeAll(texts []string) ([]string, error) {
	keys := make([]string, len(texts))
	for i, text := range texts {
		var err error
		if keys[i], err = c.decode("KEY", text); err != nil {
			return nil, err
		}
		if keys[i] == "" && len(texts) > 1 {
			// A variable that is not set: nothing is done to the others either.
			return nil, usageErrorf("", "KEY %d of %d is empty", i+1, len(texts))
		}
	}
	return keys, nil
}

// Verbs that take one key take several too, and then print a line or an object for each,
// as scan does, in the order in which they were typed.

func (l *lines) getLine(item client.Item, seen client.Token) error {
	if l.output == "json" || l.output == "ndjson" {
		return l.object(readObject(l.coding, item, seen))
	}
	return l.line(l.cell(item.Key), l.cell(string(item.Value)))
}

// missing is the error for those keys that have no value, when the others were printed.
func missing(op string, keys []string) error {
	if len(keys) == 0 {
		return nil
	}
	return &commandError{code: exitNotFound, err: fmt.Errorf("%s %s: key not found", op, strings.Join(inWords(keys, strconv.Quote), ", "))}
}

func getSeveral(ctx context.Context, printer *Printer, c *client.Client, coding coding, keys []string, how levelAndPlace) error {
	session := client.NewSession()
	results, err := c.GetMany(ctx, keys, append(how.read(), client.WithSession(session))...)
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

func ttlSeveral(ctx context.Context, printer *Printer, c *client.Client, coding coding, keys []string, how levelAndPlace) error {
	out := newLines(printer, coding)
	var without []string
	for _, key := range keys {
		result, err := c.TTL(ctx, key, how.read()...)
		switch {
		case errors.Is(err, client.ErrNotFound):
			without, err = append(without, key), nil
		case err != nil:
		case printer.wantsJSON():
			err = out.object(ttlObject(coding, key, result))
		default:
			err = out.line(out.cell(key), ttlText(printer, result))
		}
		if err != nil {
			return out.end(err)
		}
	}
	if err := out.end(nil); err != nil {
		return err
	}
	return missing("ttl", without)
}

func deleteSeveral(ctx context.Context, printer *Printer, c *client.Client, coding coding, keys []string) error {
	session := client.NewSession()
	results, err := c.DeleteMany(ctx, keys, client.WithSession(session))
	out := newLines(printer, coding)
	deleted := 0
	for i, r := range results {
		if r.Err != nil {
			continue // one of them is err
		}
		deleted++
		if printer.wantsJSON() {
			if err := out.object(object{coding.field("key", keys[i]), {"version", r.Version}, {"token", session.Token().String()}}); err != nil {
				return applied(err)
			}
		}
	}
	switch {
	case err != nil:
		printer.note("%d of %d keys were deleted", deleted, len(keys))
		return out.end(err)
	case printer.format == "table":
		return applied(printer.println("OK"))
	}
	return applied(out.end(nil))
}
