package restore

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/dustin/go-humanize"
	"github.com/dustin/go-humanize/english"

	"github.com/ringfort/ringfort/client"
	"github.com/ringfort/ringfort/cluster/backup"
	"github.com/ringfort/ringfort/cluster/backup/restores"
	"github.com/ringfort/ringfort/cmd/kvctl/internal/cmdenv"
	"github.com/ringfort/ringfort/cmd/kvctl/internal/exit"
	"github.com/ringfort/ringfort/cmd/kvctl/internal/output"
	"github.com/ringfort/ringfort/cmd/kvctl/internal/shared/backups"
	"github.com/ringfort/ringfort/cmd/kvctl/internal/shared/clusterops"
	"github.com/ringfort/ringfort/cmd/kvctl/internal/shared/keyspace"
	"github.com/ringfort/ringfort/cmd/kvctl/internal/shared/pacing"
	"github.com/ringfort/ringfort/internal/database"
)

// restoreResult is what a restore did.
type restoreResult struct {
	restores.Restored
	access   *restoredAccess // nil if users and roles were not restored
	settings map[string]string
}

// Run restores what the flags select, and prints the result.
func Run(ctx context.Context, env *cmdenv.Env, f Flags) error {
	if f.namespace != "" || f.intoNamespace != "" {
		return runNamespace(ctx, env, f)
	}
	only, err := f.selection()
	if err != nil {
		return err
	}
	only.Into, err = f.destination(only)
	if err != nil {
		return err
	}
	if f.overwrite && !f.isLive(only) {
		return exit.Usagef("a full restore needs an empty cluster; --slots 0-16383 selects all keys", "--overwrite needs --prefix, --database NUMBER or --slots")
	}
	if !f.accessOnly && !f.isLive(only) {
		return runFull(ctx, env, f)
	}
	source, err := f.open(ctx, env)
	if err != nil {
		return err
	}
	var done restoreResult
	if f.accessOnly {
		done.access, err = restoreAccessOnly(ctx, env, source)
	} else {
		done.Restored, err = restoreLive(ctx, env, source, only, f)
	}
	if err != nil {
		return err
	}
	if len(only.Prefix) > 0 && done.Records+done.Due+done.Existing == 0 {
		return &exit.Error{Code: exit.NotFound, Err: fmt.Errorf("%s has no selected key with the prefix %q", source, only.Prefix),
			Hint: "choose a state from before the keys were deleted with --at or --id; a prefix is not a pattern, and is in database 0 without --database"}
	}
	if only.Database != nil && done.Records+done.Due+done.Existing == 0 {
		return &exit.Error{Code: exit.NotFound, Err: fmt.Errorf("%s has no selected key in database %s", source, only.Database),
			Hint: "choose a state from before the keys were deleted with --at or --id"}
	}
	if only.Into != nil && done.Records+done.Existing == 0 {
		return &exit.Error{Code: exit.NotFound, Err: fmt.Errorf("all selected keys of %s have expired", source),
			Hint: "--resume-ttls restores the keys that had not expired at that time"}
	}
	return printSummary(env.Out, source, done)
}

func runFull(ctx context.Context, env *cmdenv.Env, f Flags) error {
	source, done, err := restoreInSteps(ctx, env, f, func() (*Source, error) { return f.open(ctx, env) })
	if err != nil {
		return err
	}
	remindOfSchedule(ctx, env, source.Past.Manifest)
	return printSummary(env.Out, source, done)
}

func printSummary(out *output.Printer, source *Source, done restoreResult) error {
	if summary := summarize(out, source, done); out.WantsJSON() {
		return out.JSON(summary)
	}
	return nil
}

// summarize says how far a restore has got, and returns its JSON output.
func summarize(out *output.Printer, source *Source, done restoreResult) any {
	var until time.Time
	back := source.wentBack(done.Txns)
	if source.Past.At.Equal(backup.Latest) {
		until = source.Past.Fate.Limit(source.Past.Until.Add(-back))
		out.Note("restored with all changes until %s", until.Format(time.RFC3339))
		if source.Past.Fate.Successor != "" {
			out.Note("any writes that the old primary accepted after it was replaced are restored too")
		}
	}
	return struct {
		ID       string            `json:"id"`
		Time     time.Time         `json:"time"`
		Records  int64             `json:"records"`
		Due      int64             `json:"due"`
		Existing int64             `json:"existing"`
		Access   *restoredAccess   `json:"access"`
		Settings map[string]string `json:"settings,omitempty"`
		Until    time.Time         `json:"until,omitzero"`
		Omitted  int64             `json:"omitted,omitzero"`
		WentBack int64             `json:"went_back_us,omitzero"`
	}{source.Past.ID, source.time(), done.Records, done.Due, done.Existing, done.access, done.settings, until, done.Txns.Omitted, back.Microseconds()}
}

// restoreLive writes the selected keys into a cluster that may be in use. It deletes nothing and
// does not mark the cluster, which would stop its backups.
func restoreLive(ctx context.Context, env *cmdenv.Env, source *Source, only restores.Selection, f Flags) (done restores.Restored, err error) {
	newest := source.Past.At.Equal(backup.Latest)
	if fate := source.Past.Fate; fate.Successor != "" && newest && only.Into == nil && !f.ifAbsent && mayBeSuccessor(ctx, env) {
		return done, &exit.Error{Code: exit.Conflict, Err: fmt.Errorf("nothing was restored: %w", &backup.ReplacedError{Cluster: source.Past.ClusterID, Fate: fate}),
			Hint: "use this cluster's own location; for the old data, name a time with --at or a backup with --id, or restore it with --into-prefix"}
	}
	if err := source.checkSpread(); err != nil {
		return done, err
	}
	if err := source.Verify(ctx, only, false); err != nil {
		return done, err
	}
	if f.namespace != "" {
		err = checkNamespaceAbsent(ctx, env, f)
	} else if only.Into != nil || !f.ifAbsent && !f.overwrite {
		err = checkDestination(ctx, env, only, f.ifAbsent)
	}
	if err != nil {
		return done, err
	}
	if err := requireLimits(ctx, env, source, only); err != nil {
		return done, err
	}
	return writeLive(ctx, env, source, only, f)
}

// mayBeSuccessor is true of any promoted cluster, because the sites may have switched several times.
func mayBeSuccessor(ctx context.Context, env *cmdenv.Env) bool {
	status, err := env.Cluster.Status(ctx)
	return err != nil || status.Standby != nil && status.Standby.Source != "" && !status.Standby.Rehearsal
}

// writeLive is restoreLive for a source that has been verified and fits the size limits.
func writeLive(ctx context.Context, env *cmdenv.Env, source *Source, only restores.Selection, f Flags) (done restores.Restored, err error) {
	to, err := openRestoreTarget(ctx, env)
	if err != nil {
		return done, err
	}
	defer func() { err = errors.Join(err, to.Client.Close()) }()
	to.IfAbsent = !f.overwrite // BK6: a client may have written a key since the destination was checked
	skipped, err := newSkipRecorder(to, f.skipped)
	if err != nil {
		return done, err
	}
	done, err = writeKeys(ctx, env, source, restores.RestoreOptions{Only: only}, skipped, -1)
	if f.ifAbsent || done.Existing > 0 {
		noteSkipped(env.Out, skipped, done.Existing)
	}
	if err != nil {
		err = fmt.Errorf("the restore is incomplete; %s: %w", retryAdvice(source, only, f), backups.ExplainDamage(err))
	}
	return done, skipped.close(err)
}

// retryAdvice says how to complete a restore into a live cluster. A retry cannot tell the keys of the first
// attempt from those of applications.
func retryAdvice(source *Source, only restores.Selection, f Flags) string {
	advice := "retry it with " + source.pinned()
	if only.Into != nil && f.namespace == "" && source.Past.At.Equal(backup.Latest) {
		return advice + " and an empty destination, because the latest time moves on" // BK6
	}
	if !f.overwrite && !f.ifAbsent {
		advice += " --if-absent"
	}
	if f.skipped != "" {
		advice += " (--skipped will then also list the keys that this attempt has restored)"
	}
	return advice
}

// writeKeys restores keys and reports what it did. bytes is the progress bar's total, or -1.
func writeKeys(ctx context.Context, env *cmdenv.Env, source *Source, o restores.RestoreOptions, to restores.Target, bytes int64) (restores.Restored, error) {
	if source.part == nil { // a full restore reports once for all parts
		noteSource(ctx, env.Out, source)
	}
	source.setClock(ctx, env)
	deleting := clusterops.HasDeleteJobs(ctx, env)
	o.Resumed = o.Resumed && !deleting // a job spares only the keys that are written again
	bar, began := env.Out.NewBar("writing", bytes, true), time.Now()
	o.Progress, o.Rate = bar.Add, source.rate
	o.ResumeTTLs = source.resumeTTLs
	stop := func() {}
	if source.yields {
		o.Share, stop = pacing.Start(ctx, env.Cluster, env.Out, bar)
	}
	if source.part != nil {
		source.part.Pace(&o)
	}
	done, err := restores.Restore(ctx, source.Past, source.storage, source.keys, to, o)
	stop()
	bar.Finish()
	noteCounts(env.Out, done, time.Since(began))
	if done.Present > 0 {
		env.Out.Note("the interrupted restore had already written %s of the records", humanize.Comma(done.Present))
	}
	if errors.Is(err, client.ErrTooLarge) {
		return done, &exit.Error{Code: exit.Usage, Err: err, Hint: "run kvctl settings set max-value-bytes 8MiB (or max-key-bytes 4096), retry, and then lower the limit again"}
	}
	if err != nil {
		return done, err
	}
	if done.Existing > 0 && (deleting || clusterops.HasDeleteJobs(ctx, env)) {
		return done, clusterops.ErrSkippedBesideDelete
	}
	if source.part == nil {
		noteOmissions(env.Out, source, done)
	}
	return done, source.checkOmitted(done.Txns)
}

// noteOmissions says what the restored keys lack.
func noteOmissions(out *output.Printer, source *Source, done restores.Restored) {
	if done.Incomplete > 0 {
		out.Note("warning: a restore or import had not finished %s at that time; such keys refuse commands until they are replaced or deleted",
			english.Plural(int(done.Incomplete), "collection", ""))
	}
	noteTxns(out, source, done.Txns)
	keyspace.NoteEphemeral(out, "the backup", source.Past.EphemeralKeys())
	if n := done.EphemeralWrites; n > 0 {
		out.Note("the recorded changes leave out %s of ephemeral keys", english.Plural(int(n), "write", ""))
	}
}

func noteCounts(out *output.Printer, done restores.Restored, took time.Duration) {
	out.Note("%s records in %.1f s; %s had expired and were skipped", humanize.Comma(done.Records), took.Seconds(), humanize.Comma(done.Due))
}

func openRestoreTarget(ctx context.Context, env *cmdenv.Env, opts ...client.Option) (to restores.ClusterTarget, err error) {
	to.Timeout = env.TimeoutOr(cmdenv.FailoverTimeout)
	opts = append(opts, client.WithTimeout(to.Timeout), client.WithUnreachableTimeout(to.Timeout), pacing.AsBulk())
	to.Client, err = env.OpenClient(ctx, database.All, opts...)
	return to, err
}

// remindOfSchedule follows a full restore. The schedule is not restored, because a rehearsal must
// not start writing to the location of the original cluster.
func remindOfSchedule(ctx context.Context, env *cmdenv.Env, restored *backup.Manifest) {
	if !restored.Salted { // its cluster has had no schedule for this location
		return
	}
	if status, err := env.Cluster.Status(ctx); err != nil || status.Backups == nil {
		env.Out.Note("warning: the backup schedule of the original cluster was not restored; to back up this cluster, run kvctl backup schedule set")
	}
}
