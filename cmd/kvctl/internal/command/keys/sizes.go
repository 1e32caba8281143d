package keys

import (
	"context"
	"iter"
	"slices"
	"strconv"
	"strings"

	"github.com/spf13/cobra"

	"github.com/ringfort/ringfort/client"
	"github.com/ringfort/ringfort/cluster/collectionclient"
	"github.com/ringfort/ringfort/cmd/kvctl/internal/cmdenv"
	"github.com/ringfort/ringfort/cmd/kvctl/internal/output"
	"github.com/ringfort/ringfort/cmd/kvctl/internal/shared/keyspace"
	"github.com/ringfort/ringfort/internal/clienthooks"
	"github.com/ringfort/ringfort/internal/collection"
	"github.com/ringfort/ringfort/internal/database"
)

const bytesHelp = `The bytes are those of keys, values and the elements of collections, before compression and
replication. The nodes read all of that data to add it up.

`

// measuredEntries is how many entries of a listing share one scan.
const measuredEntries = 16384

// size is what --bytes reports.
type size struct{ keys, bytes uint64 }

func (s *size) add(other size) { s.keys, s.bytes = s.keys+other.keys, s.bytes+other.bytes }

// measure passes each of the keys to found once, either by itself or as a part of its entry in a listing.
func measure(ctx context.Context, c keyspace.Scanner, keys client.Keys, prefix, separator string, opts []client.ScanOption,
	found func(name string, s size),
) error {
	sums := collectionclient.WithSums(prefix, separator, func(name string, keys, bytes uint64) { found(name, size{keys, bytes}) })
	return sumPages(c.Scan(ctx, keys, append(slices.Clone(opts), collectionclient.WithElements(), sums)...), found)
}

func sumPages(items iter.Seq2[client.Item, error], found func(key string, s size)) error {
	key, bytes := "", 0
	flush := func() {
		if key != "" {
			found(key, size{1, uint64(len(key) + bytes)})
		}
	}
	for item, err := range items {
		if err != nil {
			return err
		}
		if item.Key != key {
			flush()
		}
		if key = item.Key; item.Collection == nil {
			bytes = len(item.Value)
			continue
		}
		page, err := collection.DecodePatch(item.Value)
		if err != nil {
			return err
		}
		if page.Replace { // the first page, which an interrupted scan repeats
			bytes = 0
		}
		for _, e := range page.Elements {
			bytes += len(e.Name) + len(e.Value)
		}
	}
	flush()
	return nil
}

// sizedListing prints the entries of a listing with their sizes.
type sizedListing struct {
	out               *items
	prefix, separator string
	level             []client.ScanOption
	sizes             keyspace.Scanner // reads the keys of the entries
	found             bool
}

func lsWithSizes(cmd *cobra.Command, env *cmdenv.Env, f scanFlags, prefix, separator string, opts []client.ScanOption) (found bool, _ error) {
	ctx, out := cmd.Context(), &items{lines: newLines(env.Out, f.Coding), formulas: f.formulas}
	how, err := f.ReadFlags.Options(cmd)
	if err == nil && out.output == "csv" {
		err = out.row(out.Name("key"), "is_prefix", "count", "bytes")
	}
	if err != nil {
		return false, err
	}
	defer noteCSV(env.Out, out)
	l := sizedListing{out: out, prefix: prefix, separator: separator, level: how.Scan()}
	err = env.WithStream(ctx, func(c *client.Client) error {
		read := func(from rangeReader) error {
			l.sizes = from
			return l.print(ctx, from.List(ctx, prefix, separator, opts...))
		}
		if how.IsPiecewise() {
			return out.end(read(c))
		}
		return out.end(withOwnSnapshot(clienthooks.EvenIfUnkept(ctx), c, []client.Keys{client.Prefix(prefix)}, func(s *client.Snapshot) error { return read(s) }))
	})
	return l.found, err
}

func (l *sizedListing) print(ctx context.Context, entries iter.Seq2[client.Entry, error]) error {
	var page []client.Entry
	for entry, err := range entries {
		if page = append(page, entry); err == nil && len(page) == measuredEntries {
			page, err = nil, l.printPage(ctx, page)
		}
		if err != nil {
			return err
		}
	}
	return l.printPage(ctx, page)
}

func (l *sizedListing) printPage(ctx context.Context, page []client.Entry) error {
	if len(page) == 0 {
		return nil
	}
	l.found = true
	sizes := make(map[string]*size, len(page))
	for _, e := range page {
		sizes[e.Key] = new(size)
	}
	first, last := page[0], page[len(page)-1]
	if first.Key > last.Key { // --reverse
		first, last = last, first
	}
	end := last.Key + "\x00"
	if last.IsPrefix {
		end = database.PrefixEnd(last.Key)
	}
	err := measure(ctx, l.sizes, client.Prefix(l.prefix).Within(first.Key, end), l.prefix, l.separator, l.level, func(key string, s size) {
		_, below, _ := strings.Cut(key[len(l.prefix):], l.separator)
		if sum, listed := sizes[key[:len(key)-len(below)]]; listed {
			sum.add(s)
		}
	})
	for i := 0; i < len(page) && err == nil; i++ {
		err = l.printEntry(page[i], *sizes[page[i].Key])
	}
	return err
}

func (l *sizedListing) printEntry(e client.Entry, s size) error {
	count, bytes := strconv.FormatUint(s.keys, 10), strconv.FormatUint(s.bytes, 10)
	switch l.out.output {
	case "json", "ndjson":
		return l.out.object(output.Object{l.out.Field("key", e.Key), {"is_prefix", e.IsPrefix}, {"count", s.keys}, {"bytes", s.bytes}})
	case "csv":
		cells, err := l.out.csvCells(e.Item)
		if err != nil {
			return err
		}
		return l.out.row(cells.key, strconv.FormatBool(e.IsPrefix), count, bytes)
	}
	return l.out.line(l.out.cell(e.Key), count, bytes)
}
