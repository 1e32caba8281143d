package cli

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"iter"
	"slices"
	"strings"

	"github.com/ringfort/ringfort/client"
	"github.com/ringfort/ringfort/shardmap"
)

const partialUsage = "skip shards that cannot be read, and list their slots"

const partialHelp = `--partial skips each shard that stays unavailable for --timeout. If any shard is skipped, the
missing slots are listed and the exit code is 15. Add --level any to include shards that have lost
quorum but still have a replica; their data may be stale.
`

// partialError ends a scan that returned everything except the keys of some slots.
type partialError struct {
	missing []shardmap.Arc // sorted, and not adjacent
}

func newPartialError(skipped []shardmap.Arc) *partialError {
	slices.SortFunc(skipped, func(a, b shardmap.Arc) int { return cmp.Compare(a.From, b.From) })
	e := new(partialError)
	for _, slots := range skipped {
		if last := len(e.missing) - 1; last >= 0 && e.missing[last].To == slots.From {
			e.missing[last].To = slots.To
		} else {
			e.missing = append(e.missing, slots)
		}
	}
	return e
}

func (e *partialError) Error() string {
	return "the result is partial: slots " + strings.Join(inWords(e.missing, firstToLast), ", ") + " could not be read"
}

// member lists the missing slots as [from, to), like the JSON of kvctl cluster shards.
func (e *partialError) member() member {
	var ranges []object
	for _, slots := range e.missing {
		ranges = append(ranges, object{{"from", slots.From}, {"to", slots.To}})
	}
	return member{"missing_slots", ranges}
}

func isPartial(err error) bool { return errors.As(err, new(*partialError)) }

// scanOutcome chooses between the errors of a scan and of its output. The exit code of a partial
// result promises that the rest was written, so it must not hide a failed write.
func scanOutcome(reading, writing error) error {
	if isPartial(reading) {
		return cmp.Or(writing, reading)
	}
	return cmp.Or(reading, writing)
}

func firstToLast(slots shardmap.Arc) string { return fmt.Sprintf("%d-%d", slots.From, slots.To-1) }

// scanItems is Client.Scan. With partial, it skips unavailable shards and then ends with a
// *partialError, so that every output format treats the result as incomplete.
func scanItems(ctx context.Context, out *Printer, c *client.Client, keys client.Keys, partial bool, opts ...client.ScanOption) iter.Seq2[client.Item, error] {
	if !partial {
		return c.Scan(ctx, keys, opts...)
	}
	return func(yield func(client.Item, error) bool) {
		var skipped []shardmap.Arc
		skip := client.SkipUnavailable(func(slots shardmap.Arc, cause error) {
			out.note("warning: skipping slots %s: %s", firstToLast(slots), textOf(cause))
			skipped = append(skipped, slots)
		})
		for item, err := range c.Scan(ctx, keys, append(opts, skip)...) {
			if !yield(item, err) || err != nil {
				return
			}
		}
		if len(skipped) > 0 {
			yield(client.Item{}, &commandError{code: exitPartial, err: newPartialError(skipped),
				hint: "kvctl cluster status shows the shards of these slots; without --level any, shards that have lost quorum are skipped too"})
		}
	}
}

// suggestPartial adds --partial to the hint of a scan that failed at an unavailable shard.
func suggestPartial(ctx context.Context, env *Env, err error) error {
	failed, is := errors.AsType[*client.Error](err)
	code := exitCode(ctx, err)
	if !is || failed.Shard == 0 || code != exitUnavailable && code != exitTimeout {
		return err
	}
	return &commandError{code: code, err: err, hint: env.hint(err) + "; --partial --level any reads what is still available"}
}
