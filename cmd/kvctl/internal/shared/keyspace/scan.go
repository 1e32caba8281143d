package keyspace

import (
	"context"
	"errors"
	"iter"

	"github.com/dustin/go-humanize"
	"github.com/dustin/go-humanize/english"

	"github.com/ringfort/ringfort/client"
	"github.com/ringfort/ringfort/cmd/kvctl/internal/cmdenv"
	"github.com/ringfort/ringfort/cmd/kvctl/internal/exit"
	"github.com/ringfort/ringfort/cmd/kvctl/internal/output"
	"github.com/ringfort/ringfort/shardmap"
)

// PartialUsage is the help text of --partial.
const PartialUsage = "skip shards that cannot be read, and list their slots"

// PartialHelp explains --partial in the help of a command.
const PartialHelp = `--partial skips each shard that stays unavailable for --timeout. If any shard is skipped, the
missing slots are listed and the exit code is 15. Add --level any to include shards that have lost
quorum but still have a replica; their data may be stale.
`

// Scanner is a client or a snapshot.
type Scanner interface {
	Scan(context.Context, client.Keys, ...client.ScanOption) iter.Seq2[client.Item, error]
}

// ScanItems is Client.Scan. With partial, it skips unavailable shards and then ends with a
// *output.PartialError, so that every output format treats the result as incomplete.
func ScanItems(ctx context.Context, out *output.Printer, c Scanner, keys client.Keys, partial bool, opts ...client.ScanOption) iter.Seq2[client.Item, error] {
	if !partial {
		return c.Scan(ctx, keys, opts...)
	}
	return func(yield func(client.Item, error) bool) {
		var skipped []shardmap.Arc
		skip := client.SkipUnavailable(func(slots shardmap.Arc, cause error) {
			out.Note("warning: skipping slots %s: %s", output.SlotRange(slots), exit.Message(cause))
			skipped = append(skipped, slots)
		})
		for item, err := range c.Scan(ctx, keys, append(opts, skip)...) {
			if !yield(item, err) || err != nil {
				return
			}
		}
		if len(skipped) > 0 {
			yield(client.Item{}, &exit.Error{Code: exit.Partial, Err: output.NewPartialError(skipped),
				Hint: "kvctl cluster status shows the shards of these slots; without --level any, shards that have lost quorum are skipped too"})
		}
	}
}

// RestartHint is for a read that has lost its moment.
const RestartHint = "to start again, discard the output so far, and read from the first key; " +
	"with --piecewise and without --position, a read continues on the current data instead of failing"

// SuggestRestart adds a hint to the error of a scan that has lost its moment.
func SuggestRestart(err error) error {
	switch {
	case errors.Is(err, client.ErrChanged):
		return &exit.Error{Code: exit.Conflict, Err: err, Hint: RestartHint}
	case errors.Is(err, client.ErrCompacted):
		return &exit.Error{Code: exit.Compacted, Err: err, Hint: RestartHint}
	}
	return err
}

// SuggestPartial adds --partial to the hint of a scan that failed at an unavailable shard.
func SuggestPartial(ctx context.Context, env *cmdenv.Env, err error) error {
	failed, is := errors.AsType[*client.Error](err)
	code := exit.Code(ctx, err)
	if !is || failed.Shard == 0 || code != exit.Unavailable && code != exit.Timeout {
		return err
	}
	return &exit.Error{Code: code, Err: err, Hint: env.Hint(err) + "; --partial --level any reads what is still available"}
}

// PrintReport prints the statistics and the token of a scan on standard error.
func PrintReport(out *output.Printer, r client.ScanReport) {
	out.Note("%s keys returned, %s examined, %s seeks, %d streams, %d of them resumed",
		humanize.Comma(int64(r.Items)), humanize.Comma(int64(r.Examined)), humanize.Comma(int64(r.Seeks)), r.Streams, r.Resumed)
	if r.Checks > 0 {
		out.Note("%s, %s, %s", english.Plural(r.Checks, "range check", ""), english.Plural(r.Restarts, "restart", ""), english.Plural(r.Holds, "hold", ""))
	}
	out.Note("token: %s", r.Token())
}

// NoteEphemeral says how many ephemeral keys a backup or an export leaves out, if any.
func NoteEphemeral(out *output.Printer, what string, keys int64) {
	if keys > 0 {
		out.Note("%s leaves out %s", what, english.Plural(int(keys), "ephemeral key", ""))
	}
}
