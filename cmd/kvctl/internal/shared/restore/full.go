package restore

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/ringfort/ringfort/client"
	"github.com/ringfort/ringfort/cluster/backup"
	"github.com/ringfort/ringfort/cluster/backup/locations"
	"github.com/ringfort/ringfort/cluster/backup/restores"
	"github.com/ringfort/ringfort/cluster/sharedrestore"
	"github.com/ringfort/ringfort/cmd/kvctl/internal/cmdenv"
	"github.com/ringfort/ringfort/cmd/kvctl/internal/exit"
	"github.com/ringfort/ringfort/cmd/kvctl/internal/output"
	"github.com/ringfort/ringfort/cmd/kvctl/internal/shared/backups"
	"github.com/ringfort/ringfort/internal/restoring"
	"github.com/ringfort/ringfort/internal/seedmark"
)

func (s *Source) abandonHint() string {
	if s.seeded {
		return seedmark.StartOver
	}
	if s.lostShard {
		return "run kvctl backup abandon-restore --keep-keys, and restore the missing keys from another backup with --slots and --if-absent"
	}
	return "run kvctl backup abandon-restore --delete-keys and restore another backup"
}

// followKeys does the rest of a full restore, once all keys are written.
func followKeys(ctx context.Context, env *cmdenv.Env, source *Source, f Flags, done *restoreResult) (err error) {
	if source.seeded {
		err = awaitReplicas(ctx, env)
	}
	if err == nil && !f.noSettings {
		done.settings, err = restoreSettings(ctx, env, source.Past.SettingsToRestore())
	}
	if err == nil && !f.noAccess {
		done.access, err = restoreAccessIfPossible(ctx, env, source)
	}
	return err
}

// explainPartial adds the next step to the error of a restore that has marked the cluster.
func (s *Source) explainPartial(err error, retryFlags string) error {
	if _, damaged := errors.AsType[*locations.DamagedError](err); damaged {
		return &exit.Error{Code: exit.Unhealthy, Err: fmt.Errorf("the backup was only partially restored: %w", err),
			Hint: "replace the object with an intact copy and retry, or " + s.abandonHint()}
	}
	if errors.Is(err, sharedrestore.ErrExcluded) {
		return &exit.Error{Code: exit.Conflict, Err: err, Hint: "kvctl cluster status shows whether a restore is still unfinished"}
	}
	if err != nil {
		return fmt.Errorf("the backup was only partially restored; retry with %s: %w", retryFlags, err)
	}
	return nil
}

// writeAllKeys writes the source's part with a new client, which therefore knows the current size limits.
func writeAllKeys(ctx context.Context, env *cmdenv.Env, source *Source, resumed bool) (done restores.Restored, err error) {
	fence, err := source.part.Fence(ctx)
	if err != nil {
		return done, err
	}
	to, err := openRestoreTarget(ctx, env, fence...)
	if err != nil {
		return done, err
	}
	defer func() { err = errors.Join(err, to.Client.Close()) }()
	to.Resumed = resumed || source.seeded
	checkpoint, stop := keepCheckpoint(ctx, env, source, resumed)
	defer stop()
	o := restores.RestoreOptions{Only: restores.Selection{Slots: source.part.Slots}, Checkpoint: checkpoint, Resumed: resumed, Seeded: source.seeded}
	_, bytes := source.Past.Stored()
	return writeKeys(ctx, env, source, o, to, source.shareOf(bytes))
}

// planRestore returns the mark for the cluster, which must be empty unless the mark of its unfinished restore
// says that it has a part of this source already.
func planRestore(ctx context.Context, env *cmdenv.Env, source *Source, unfinished string) (mark string, err error) {
	source.seeded = seedmark.Is(unfinished)
	begun, slots := restoring.Cut(unfinished)
	switch {
	case unfinished != "" && !restoring.IsFull(unfinished) && !source.lostShard:
		err = &exit.Error{Code: exit.Conflict, Err: errors.New("the cluster has an unfinished restore of a recreated shard"),
			Hint: "complete it with kvctl shard recreate, or run kvctl backup abandon-restore"}
	case source.seeded:
		err = resumeSeeding(ctx, env.Out, source, begun)
	case unfinished != "":
		err = resumeRestore(ctx, env.Out, source, begun)
	case source.lostShard:
		err = &exit.Error{Code: exit.Conflict, Err: errors.New("another command has ended the restore of the shard; nothing was written")}
	}
	if err == nil && unfinished == "" {
		err = source.checkSound()
	}
	if err == nil {
		err = source.Verify(ctx, restores.Selection{Slots: slots}, false)
	}
	if err != nil || unfinished != "" {
		return unfinished, err
	}
	return source.mark(), requireEmpty(ctx, env)
}

func requireEmpty(ctx context.Context, env *cmdenv.Env) error {
	to, err := openRestoreTarget(ctx, env, sharedrestore.Scanning()...) // another process may just have begun
	if err != nil {
		return err
	}
	defer to.Client.Close() // it has written nothing
	for item, err := range to.Client.Scan(ctx, client.All(), client.Piecewise(), client.KeysOnly(), client.Limit(1)) {
		if code := exit.Code(ctx, err); code == exit.Unavailable {
			return &exit.Error{Code: code, Err: err,
				Hint: env.Hint(err) + "; to restore a lost shard of this cluster, run kvctl shard recreate SHARD --from LOCATION"}
		}
		if err != nil {
			return err
		}
		return &exit.Error{Code: exit.Conflict, Err: fmt.Errorf("the cluster is not empty: it has the key %s, for example", output.DescribeKey(item.Key)),
			Hint: "restore into a new cluster, or use --database, --prefix or --if-absent to restore into a live one"}
	}
	return nil
}

// resumeRestore checks that source is what the unfinished restore was writing. For --at latest it
// returns to the backup which that restore used: a newer one, written over it, would leave the keys
// that were deleted between the two.
func resumeRestore(ctx context.Context, out *output.Printer, source *Source, mark string) error {
	id, text, _ := strings.Cut(mark, "@")
	// Earlier versions stored the time as it was typed.
	if at, err := time.Parse(time.RFC3339Nano, text); mark == source.mark() || err == nil && markOf(id, at) == source.mark() {
		return nil
	}
	conflict := &exit.Error{Code: exit.Conflict, Err: fmt.Errorf("the cluster has an unfinished restore of backup %s", mark),
		Hint: "complete it with " + flagsOfMark(mark) + ", or " + source.abandonHint()}
	text, partial := strings.CutSuffix(text, partialTxnsMark)
	if text != "latest" || !source.Past.At.Equal(backup.Latest) || partial != source.marksPartialTxns() {
		return conflict
	}
	partialTxns := source.Past.PartialTxns
	earlier, err := backup.Find(ctx, source.storage, id)
	if errors.Is(err, backup.ErrNone) || err == nil && earlier.ClusterID != source.Past.ClusterID {
		return conflict
	}
	if err == nil {
		source.Past, _, err = backup.Followed(ctx, source.storage, earlier)
	}
	if err != nil {
		return backups.ExplainDamage(err)
	}
	source.Past.PartialTxns = partialTxns
	if source.resumeTTLs {
		source.Past.Now = source.time
	}
	out.Note("resuming with backup %s, which the unfinished restore used, and its changes until %s", id, source.time().Format(time.RFC3339))
	return nil
}

func markOf(id string, at time.Time) string {
	switch {
	case at.IsZero():
		return id
	case at.Equal(backup.Latest):
		return id + "@latest"
	}
	return id + "@" + at.UTC().Format(time.RFC3339Nano)
}

func flagsOfMark(mark string) string {
	return "--id " + strings.NewReplacer("@", " --at ", partialTxnsMark, " "+partialTxnsFlag).Replace(mark)
}
