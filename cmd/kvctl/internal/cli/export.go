package cli

import (
	"context"
	"fmt"
	"os"
	"time"

	"github.com/dustin/go-humanize"
	"github.com/spf13/cobra"

	"github.com/ringfort/ringfort/client"
)

type exportFlags struct {
	coding
	readFlags
	rangeFlags
	report, partial bool
	file            string
}

func (a *app) exportCommand() *cobra.Command {
	var f exportFlags
	cmd := &cobra.Command{
		Use:        "export [PREFIX]",
		SuggestFor: []string{"dump", "backup"},
		Short:      "Write keys and values as NDJSON, for import",
		Long: `Write the keys that begin with PREFIX, or lie in --from to --to, or all, as the NDJSON
that kvctl import reads back byte for byte: a line for each key,
{"key": …, "value": …}, with "key_base64" and "value_base64" for bytes that are not
text, and "ttl_ms" for the milliseconds that a key has left to live.

--file FILE is for backups: the file is there when it is whole and synced, and not
before; until then one that is there stays as it is. Names that end with .gz or .zst
are compressed. Its first line says when and of what it was made, its last how many
records it has, so that import misses what was cut off.

Without --file the records go to standard output. If they are not all, the exit code
is not 0, and in a pipe or file the last line is {"export ended early": …, which
import refuses.

The order is that of slots, and of keys within a slot: two exports of the same keys
have the same records, on whatever nodes they lie. Each shard is read as of one moment,
shards one after the other. --report prints a token from which kvctl watch shows every
change that the export does not have. Counts go to standard error.

` + partialHelp + `A partial export is kept, also with --file, which must name a new file. Its last line
names the missing slots, and kvctl import reads it only with --allow-partial.

` + levelHelp,
		Example: `  kvctl export --file all.ndjson.gz
  kvctl export --file users.ndjson user/
  kvctl export --partial --level any --file rescued.ndjson
  kvctl export user/ | jq -r .key
  kvctl export --context old --file all.ndjson && kvctl import all.ndjson --context new`,
		Args:        atMostOne("PREFIX"),
		Annotations: map[string]string{needsTarget: "", outputs: "ndjson"},
		RunE: func(cmd *cobra.Command, args []string) error {
			keys, err := f.rangeFlags.keys(cmd, f.coding, args)
			if err != nil {
				return err
			}
			how, err := f.readFlags.options(cmd)
			if err != nil {
				return err
			}
			return a.suggestPartial(cmd.Context(), a.export(cmd.Context(), f, args, keys, how))
		},
	}
	cmd.Flags().StringVar(&f.file, "file", "", "write this file, whole or not at all; .gz and .zst are compressed")
	refuseEmpty(cmd.Flags(), "file", "leave --file out to write to standard output")
	cmd.Flags().BoolVar(&f.hex, "hex", false, "PREFIX and bounds are hexadecimal")
	cmd.Flags().BoolVar(&f.base64, "base64", false, "PREFIX and bounds are base64")
	cmd.Flags().BoolVar(&f.partial, "partial", false, partialUsage)
	f.rangeFlags.register(cmd)
	f.readFlags.register(cmd)
	cmd.Flags().BoolVar(&f.report, "report", false, "print cost and token to standard error")
	return cmd
}

func (a *app) export(ctx context.Context, f exportFlags, args []string, keys client.Keys, how levelAndPlace) error {
	var to destination = a.exportStream(ctx)
	if f.file != "" {
		if info, err := os.Stat(f.file); f.partial && err == nil && info.Size() > 0 {
			return &commandError{code: exitConflict, hint: "choose another name: the file may hold the last copy of the lost keys",
				err: fmt.Errorf("%s exists, and --partial does not replace a file", f.file)}
		}
		file, err := a.exportFile(f.file, f.described(args))
		if err != nil {
			return err
		}
		to = file
	}
	began := time.Now()
	var report client.ScanReport
	var records int
	var size int64
	err := a.withStream(ctx, func(c *client.Client) error {
		bar := &bar{}
		if f.file != "" || !isTerminal(a.stdout) { // where the records are seen to go by
			bar = a.newBar("reading", -1, true)
		}
		defer bar.finish()
		var err error
		records, size, err = exportTo(to, a.scanItems(ctx, c, keys, f.partial, append(how.scan(), client.BySlot(), client.WithReport(&report))...),
			&lifetimes{ctx: ctx, client: c}, bar.add)
		return err
	})
	err = to.end(records, err)
	if err == nil && records == 0 && len(args) > 0 {
		a.noteNoExport(f, args[0])
	}
	a.note("%s records, %s in %.1f s", humanize.Comma(int64(records)), humanize.IBytes(uint64(size)), time.Since(began).Seconds())
	if err == nil && f.report {
		a.printReport(report)
	}
	return err
}

// described is the choice of keys as the first line of a file has it.
func (f exportFlags) described(args []string) (o object) {
	texts := []member{{"from", f.from}, {"to", f.to}}
	if len(args) > 0 {
		texts = []member{{"prefix", args[0]}}
	}
	for _, m := range texts {
		if raw, err := f.decode(m.name, m.value.(string)); err == nil && raw != "" {
			o = append(o, coding{}.field(m.name, raw))
		}
	}
	return o
}

// lifetimes knows what keys have left to live. Their deadlines are in the cluster's
// time, which this machine's clock may be far from.
type lifetimes struct {
	ctx    context.Context
	client *client.Client
	known  bool
	ahead  time.Duration // the cluster's time before this machine's clock
}

func (l *lifetimes) of(item client.Item) time.Duration {
	if !l.known {
		// The client has an estimate of the cluster's time, and this is how it tells.
		// A key that is gone or due by now tells nothing; then the next one does.
		r, err := l.client.TTL(l.ctx, item.Key, client.Any())
		if err == nil && r.Left > 0 {
			l.known, l.ahead = true, time.Until(r.Expires)-r.Left
		}
	}
	return max(time.Millisecond, time.Until(item.Expires)-l.ahead)
}
