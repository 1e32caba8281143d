package keys

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/ringfort/ringfort/client"
	"github.com/ringfort/ringfort/cmd/kvctl/internal/cmdenv"
	"github.com/ringfort/ringfort/cmd/kvctl/internal/cmdline"
	"github.com/ringfort/ringfort/cmd/kvctl/internal/exit"
	"github.com/ringfort/ringfort/cmd/kvctl/internal/output"
	"github.com/ringfort/ringfort/cmd/kvctl/internal/shared/keyspace"
	"github.com/ringfort/ringfort/cmd/kvctl/internal/shared/timeflag"
)

type watchFlags struct {
	output.Coding
	keyspace.RangeFlags
	marks           bool
	token, events   string
	limit           int
	follower        bool
	keysOnly        bool
	initial, resync bool
	piecewise       bool
	previous        bool
	since, until    string
	start           client.WatchOption // what since means, or nil
}

func watchCommand(env *cmdenv.Env) *cobra.Command {
	var f watchFlags
	cmd := &cobra.Command{
		Use:        "watch KEY... | [PREFIX...] --prefix",
		SuggestFor: []string{"subscribe", "tail", "follow"},
		Short:      "Watch keys or prefixes for changes",
		Long: `Print the changes of some keys as they happen, or with --prefix those of all keys that start with
one of the arguments. The watch runs until it is interrupted (exit code 0) or reaches --limit.

Each change is printed immediately as a tab-separated line with the type, the key, and the value or
expiration time. The type is put, delete, expire (the key expired) or deadline (its TTL was set or
removed). -o ndjson and -o json both print one object per line, with type, key, value, expires,
ephemeral, version and token. --events selects some of the types.

A change of a Redis collection has the type collection, and names its Redis type instead of a value.
With --keys-only it is a put, unless --events names collection.

Changes within a shard arrive in order, without gaps or duplicates. Changes that were written
together arrive as a group, and only the last change of a group has a token.

--token resumes a watch without missing changes. Take the token from a change, from kvctl scan
--report, or from standard error, where it is printed when the watch ends. Without --token or
--initial, it is also printed when the watch starts. Nodes retain changes for a limited time; exit
code 14 means that the changes after the token are no longer available.

--since starts in the past. If the history does not reach back that far, the exit code is 14 too.

--until now stops with exit code 0 after every write that was acknowledged before the command began.
It needs --since, --token or --initial. The token on standard error continues from there.
If it is interrupted before that, the exit code is 130.

--previous adds what each key held before, if the setting previous-values covered it: a last column
with "was: VALUE" or "was absent", or the member previous in JSON.

With --resync, the watch reads the keys again instead of failing. It prints "reset" (discard what
you know about the keys), an "item" line with the key and value of each existing key, and "synced",
which has the token in JSON. --initial starts the watch with the same sequence. In both cases, the
items show one moment unless you add --piecewise, and all later changes follow. If that moment is
lost, the exit code is 4 or 14; with --resync, another "reset" follows instead. Without --since,
--token or --until, --resync also reads the keys again if the watch is far behind.

--timeout does not apply to a watch. If a shard is unavailable for a few seconds, for example
because it has no leader, kvctl reports that on standard error, and reports when the shard is back.
If it stays unavailable for a minute, the watch fails with exit code 5.`,
		Example: `  kvctl watch config/main
  kvctl watch job/ --prefix -o ndjson | while read -r line; do …; done
  kvctl watch --prefix --progress -o ndjson          # all keys, with progress tokens
  kvctl watch job/ --prefix --token "$TOKEN"         # resume an earlier watch
  kvctl watch job/ --prefix --since 2h               # replay two hours, then continue
  kvctl watch job/ --prefix --since 2h --until now   # replay two hours, then stop
  kvctl watch job/ --prefix --initial --resync       # keep a mirror in sync
  kvctl watch a/ b/ --prefix --events delete,expire  # keys that disappear
  kvctl watch ready --limit 1                        # wait for a change`,
		Args:                  cobra.ArbitraryArgs,
		DisableFlagsInUseLine: true,
		Annotations:           map[string]string{cmdline.Outputs: "table json ndjson raw"},
		RunE: func(cmd *cobra.Command, args []string) error {
			keys, opts, err := f.parse(cmd, args)
			if err != nil {
				return err
			}
			if !f.Prefix {
				noteExactKeys(env.Out, args)
			}
			return env.WithStream(cmd.Context(), func(c *client.Client) error {
				if cmdline.Given(cmd, "since") {
					at, err := timeflag.ResolveSince(cmd.Context(), env, f.since)
					if err != nil {
						return err
					}
					f.start = client.Since(at)
				}
				return watch(cmd.Context(), env.Out, c, f, keys, opts)
			})
		},
	}
	f.Coding.Register(cmd)
	f.RangeFlags.Register(cmd)
	flags := cmd.Flags()
	flags.StringVar(&f.token, "token", "", "resume after the position of this token")
	flags.StringVar(&f.since, "since", "", timeflag.SinceUsage)
	flags.StringVar(&f.until, "until", "", `with "now", stop when the watch has reached the present`)
	flags.BoolVar(&f.previous, "previous", false, "also print previous values, where they were recorded")
	flags.StringVar(&f.events, "events", "", "print only these types of change, separated by commas")
	flags.IntVar(&f.limit, "limit", 0, "stop after this many changes and items; the last group is printed in full")
	flags.BoolVar(&f.initial, "initial", false, "print the existing keys first, then the changes")
	flags.BoolVar(&f.resync, "resync", false, "if changes are no longer available, print the existing keys and continue")
	flags.BoolVar(&f.piecewise, "piecewise", false, "with --initial or --resync, "+keyspace.PiecewiseUsage)
	flags.BoolVar(&f.keysOnly, "keys-only", false, "omit the values")
	flags.BoolVar(&f.marks, "progress", false, "with -o ndjson, also print up-to-date tokens when only other keys change")
	flags.BoolVar(&f.follower, "from-follower", false, "prefer followers to the leader")
	return cmd
}

// noteExactKeys points out --prefix for a single key, and among several for those that look like prefixes.
func noteExactKeys(out *output.Printer, keys []string) {
	for _, key := range keys {
		if len(keys) == 1 {
			out.Note("watching only the key %q; --prefix watches all keys that start with it", key)
		} else if strings.HasSuffix(key, "/") {
			out.Note("%q is watched as a single key; --prefix watches all keys that start with it", key)
		}
	}
}

// selections returns one selection for each argument, or the one that the flags describe.
func (f *watchFlags) selections(cmd *cobra.Command, args []string) ([]client.Keys, error) {
	ranged := f.Prefix || cmdline.Given(cmd, "from") || cmdline.Given(cmd, "to")
	switch {
	case len(args) > client.MaxWatchSelections:
		return nil, exit.Usagef("", "kvctl watch takes at most %d keys or prefixes", client.MaxWatchSelections)
	case len(args) == 0 && !ranged:
		return nil, exit.Usagef("kvctl watch --prefix watches every key", "kvctl watch needs a KEY, --prefix, --from or --to")
	case len(args) == 0:
		keys, err := f.RangeFlags.Keys(cmd, f.Coding, nil)
		return []client.Keys{keys}, err
	}
	all := make([]client.Keys, len(args))
	for i, arg := range args {
		var err error
		if ranged {
			all[i], err = f.RangeFlags.Keys(cmd, f.Coding, []string{arg})
		} else {
			arg, err = f.Decode("KEY", arg)
			all[i] = client.Key(arg)
		}
		if err != nil {
			return nil, err
		}
	}
	return withoutNested(all), nil
}

// withoutNested sorts keys or prefixes and drops those that another one includes, so that a reset
// prints no key twice.
func withoutNested(all []client.Keys) (outer []client.Keys) {
	from := func(k client.Keys) string { from, _ := k.Bounds(); return from }
	slices.SortFunc(all, func(a, b client.Keys) int { return cmp.Compare(from(a), from(b)) })
	end := ""
	for i, k := range all {
		if i == 0 || end != "" && from(k) >= end {
			outer = append(outer, k)
			_, end = k.Bounds()
		}
	}
	return outer
}

func (f *watchFlags) parse(cmd *cobra.Command, args []string) (keys []client.Keys, opts []client.WatchOption, err error) {
	if keys, err = f.selections(cmd, args); err != nil {
		return keys, nil, err
	}
	if cmdline.Given(cmd, "events") {
		types, err := client.ParseEventTypes(f.events)
		if err != nil {
			return keys, nil, exit.Usagef("", "--events: %q is not a list of put, delete, expire, deadline and collection", f.events)
		}
		opts = append(opts, client.OnlyEvents(types...))
	}
	if cmdline.Given(cmd, "limit") && f.limit < 1 {
		return keys, nil, exit.Usagef("", "--limit: %d is not positive", f.limit)
	}
	if cmdline.Given(cmd, "token") {
		if f.token == "" {
			return keys, nil, exit.Usagef("omit --token to watch from now on", "--token is empty")
		}
		if _, err := client.ParseToken(f.token); err != nil {
			return keys, nil, err
		}
	}
	if err := cmp.Or(cmdline.Exclusive(cmd, "initial", "token", "since"), cmdline.Exclusive(cmd, "previous", "keys-only")); err != nil {
		return keys, nil, err
	}
	if cmdline.Given(cmd, "since") {
		if err := timeflag.CheckSince(f.since); err != nil {
			return keys, nil, err
		}
	}
	if cmdline.Given(cmd, "until") {
		if err := f.checkUntil(); err != nil {
			return keys, nil, err
		}
		opts = append(opts, client.UntilNow())
	}
	if f.previous {
		opts = append(opts, client.WithPreviousValues())
	}
	if !f.keysOnly || strings.Contains(f.events, client.EventCollection.String()) {
		opts = append(opts, client.AnyType())
	}
	if f.marks {
		opts = append(opts, client.WithProgress())
	}
	if f.keysOnly {
		opts = append(opts, client.KeysOnly())
	}
	if f.follower {
		opts = append(opts, client.FromFollower())
	}
	return keys, opts, nil
}

func (f *watchFlags) checkUntil() error {
	switch {
	case f.until != "now":
		return exit.Usagef("use --until now", "--until: %q is not supported", f.until)
	case f.since == "" && f.token == "" && !f.initial:
		return exit.Usagef("add --since, --token or --initial", "--until now needs a start in the past")
	}
	return nil
}

// watching is one run of kvctl watch.
type watching struct {
	watchFlags
	printer *output.Printer
	client  *client.Client
	keys    []client.Keys
	opts    []client.WatchOption // but where to begin
	out     *changes
	from    client.Token // everything before it has been printed
	seen    int          // changes, and items of a reset
	listed  int64        // about the bytes of the last reset
	ready   bool         // standard error has been told that the watch is set up
}

func watch(ctx context.Context, out *output.Printer, c *client.Client, f watchFlags, keys []client.Keys, opts []client.WatchOption) error {
	w := &watching{printer: out, watchFlags: f, client: c, keys: keys, opts: opts, out: &changes{newLines(out, f.Coding), f.keysOnly}}
	var err error
	if w.from, err = client.ParseToken(f.token); err != nil {
		return err
	}
	w.ready = !w.from.IsZero()
	err = w.run(ctx)
	if flushed := w.out.flush(); err == nil { // a reset that was broken off has not done it
		err = flushed
	}
	if !w.from.IsZero() {
		out.Note("token: %s", w.from)
	}
	if errors.Is(context.Cause(ctx), exit.ErrInterrupted) && f.until == "" {
		return nil
	}
	return err
}

func (w *watching) run(ctx context.Context) error {
	if w.initial {
		if err := w.reset(ctx); err != nil {
			return err
		}
	}
	for !w.enough() {
		err := w.follow(ctx)
		if err == nil || !w.resync || !errors.Is(err, client.ErrCompacted) {
			return err
		}
		w.printer.Note("some changes are no longer available; reading the keys again: %v", err)
		if err := w.reset(ctx); err != nil {
			return err
		}
	}
	return nil
}

func (w *watching) enough() bool { return w.limit > 0 && w.seen >= w.limit }

// follow prints changes until there are enough, or an error.
func (w *watching) follow(ctx context.Context) error {
	opts := append(slices.Clip(w.opts), client.WithStalls())
	if !w.from.IsZero() {
		opts = append(slices.Clip(opts), client.From(w.from))
	} else if w.start != nil {
		opts = append(opts, w.start)
	}
	if w.resync && w.start == nil && w.token == "" && w.until == "" {
		opts = append(opts, client.MaxBacklog(max(client.DefaultMaxBacklog, w.listed)))
	}
	for ch, err := range w.client.WatchMany(ctx, w.keys, opts...) {
		if err == nil {
			err = w.show(ch)
		}
		if err != nil {
			return err
		}
		if !ch.Token.IsZero() { // as it is until the watch is set up
			w.from = ch.Token
		}
		if w.seen += len(ch.Events); w.enough() {
			return nil
		}
	}
	return nil
}

func (w *watching) show(ch client.Changes) error {
	switch {
	case ch.Kind == client.ChangeSet:
		return w.out.group(ch)
	case ch.Kind == client.Stalled:
		w.printer.Note("%s; retrying for up to a minute", stallText(ch.Err))
	case ch.Kind == client.Resumed:
		w.printer.Note("shard %d is available again", ch.Shard)
	case !w.ready:
		w.ready = true
		w.printer.Note("watching; token: %s", ch.Token)
	case w.marks && w.printer.WantsJSON():
		return w.out.mark("progress", ch.Token)
	}
	return nil
}

// stallText says which shard cannot be watched, and why.
func stallText(err error) string {
	which := "a shard"
	if told := (*client.Error)(nil); errors.As(err, &told) {
		if told.Shard != 0 {
			which = fmt.Sprintf("shard %d", told.Shard)
		}
		if told.Err != nil {
			err = told.Err
		}
	}
	return fmt.Sprintf("%s cannot be watched: %s", which, output.OneLine("", err.Error()))
}

// changes writes what a watch gets.
type changes struct {
	*lines
	keysOnly bool
}

// group writes the changes of one version. They are flushed together, so that a
// reader does not see half of what belongs together.
func (c *changes) group(ch client.Changes) error {
	for i, e := range ch.Events {
		var token string
		if i == len(ch.Events)-1 {
			token = ch.Token.String()
		}
		if err := c.event(e, ch.Version, token); err != nil {
			return err
		}
	}
	return c.flush()
}

func (c *changes) event(e client.Event, version uint64, token string) error {
	switch c.output {
	case "json", "ndjson":
		o := c.eventObject(e, version)
		if token != "" {
			o = append(o, output.Member{"token", token})
		}
		return c.ndjson(o)
	}
	return c.line(append([]string{e.Type.String(), c.cell(e.Key)}, c.eventDetails(e)...)...)
}

func (c *changes) eventObject(e client.Event, version uint64) output.Object {
	o := output.Object{{"type", e.Type.String()}, c.Field("key", e.Key)}
	if e.Type == client.EventPut && !c.keysOnly {
		o = append(o, c.Field("value", string(e.Value)))
	}
	if !e.Expires.IsZero() || e.Type == client.EventDeadline {
		o = append(o, output.Member{"expires", output.Instant(e.Expires)})
	}
	if e.CollectionType != "" {
		o = append(o, output.Member{"collection", e.CollectionType})
	}
	if e.Ephemeral {
		o = append(o, output.Member{"ephemeral", true})
	}
	if e.PreviousKnown {
		o = append(o, output.Member{"previous", c.previousObject(e.Previous)})
	}
	return append(o, output.Member{"version", version})
}

func (c *changes) previousObject(item *client.Item) output.Object {
	if item == nil {
		return output.Object{{"found", false}}
	}
	o := output.Object{{"found", true}, c.Field("value", string(item.Value)), {"version", item.Version}}
	if !item.Expires.IsZero() {
		o = append(o, output.Member{"expires", output.Instant(item.Expires)})
	}
	return o
}

// eventDetails returns the cells that follow the type and the key.
func (c *changes) eventDetails(e client.Event) (cells []string) {
	switch {
	case e.Type == client.EventPut && !c.keysOnly:
		cells = append(cells, c.cell(string(e.Value)))
	case e.Type == client.EventCollection:
		cells = append(cells, e.CollectionType)
	case e.Type == client.EventDeadline && e.Expires.IsZero():
		cells = append(cells, "none")
	case e.Type == client.EventDeadline:
		cells = append(cells, fmt.Sprint(output.Instant(e.Expires)))
	case e.PreviousKnown:
		cells = append(cells, "") // so that previous values have one column
	}
	if e.Previous != nil {
		cells = append(cells, "was: "+c.cell(string(e.Previous.Value)))
	} else if e.PreviousKnown {
		cells = append(cells, "was absent")
	}
	return cells
}

// item writes a key that a reset has found.
func (c *changes) item(item client.Item) error {
	switch c.output {
	case "json", "ndjson":
		o := output.Object{{"type", "item"}, c.Field("key", item.Key)}
		if item.Collection != nil {
			o = append(o, collectionMembers(item.Collection)...)
		} else if !c.keysOnly {
			o = append(o, c.Field("value", string(item.Value)))
		}
		if !item.Expires.IsZero() {
			o = append(o, output.Member{"expires", output.Instant(item.Expires)})
		}
		if item.Ephemeral {
			o = append(o, output.Member{"ephemeral", true})
		}
		return c.ndjson(append(o, output.Member{"version", item.Version}))
	}
	cells := []string{"item", c.cell(item.Key)}
	switch {
	case c.keysOnly:
	case item.Collection != nil && c.output == "raw":
		return noValueToPrint(item)
	case item.Collection != nil:
		cells = append(cells, collectionCells(item.Collection))
	default:
		cells = append(cells, c.cell(string(item.Value)))
	}
	return c.line(cells...)
}

// mark writes something that is no change, at once.
func (c *changes) mark(name string, token client.Token) error {
	var err error
	switch {
	case c.output != "json" && c.output != "ndjson":
		err = c.line(name)
	case token.IsZero():
		err = c.ndjson(output.Object{{"type", name}})
	default:
		err = c.ndjson(output.Object{{"type", name}, {"token", token.String()}})
	}
	return cmp.Or(err, c.flush())
}
