package restore

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	adminv1 "github.com/ringfort/ringfort/api/admin/v1"
	"github.com/ringfort/ringfort/client"
	"github.com/ringfort/ringfort/cluster/backup"
	"github.com/ringfort/ringfort/cluster/sharedrestore"
	"github.com/ringfort/ringfort/cmd/kvctl/internal/admin"
	"github.com/ringfort/ringfort/cmd/kvctl/internal/cmdenv"
	"github.com/ringfort/ringfort/cmd/kvctl/internal/exit"
	"github.com/ringfort/ringfort/cmd/kvctl/internal/output"
	"github.com/ringfort/ringfort/cmd/kvctl/internal/shared/backups"
	"github.com/ringfort/ringfort/internal/seedmark"
	"github.com/ringfort/ringfort/shardmap"
)

func (s *Source) abandonHint() string {
	if s.seeded {
		return seedmark.StartOver
	}
	return "run kvctl backup abandon-restore --delete-keys and restore another backup"
}

// restoreFull restores everything into an empty cluster, which is marked until that is complete.
func restoreFull(ctx context.Context, env *cmdenv.Env, source *Source, f Flags) (done restoreResult, err error) {
	unfinished, shared, err := unfinishedRestore(ctx, env)
	if err != nil {
		return done, err
	}
	if shared != nil {
		return done, refuseUnshared(shared)
	}
	mark, err := planRestore(ctx, env, source, unfinished)
	if err != nil {
		return done, err
	}
	exceeded, err := limitsToRaise(ctx, env, source, f)
	if err != nil {
		return done, err
	}
	marked := false
	err = withRaisedLimits(ctx, env, exceeded, func() (err error) {
		if err := markRestore(ctx, env, mark, false); err != nil {
			return err
		}
		marked = true
		if source.seeded {
			done.Restored, err = seedAllKeys(ctx, env, source, mark)
		} else {
			done.Restored, err = writeAllKeys(ctx, env, source, unfinished != "")
		}
		return err
	})
	if !marked {
		return done, err
	}
	if err == nil {
		err = followKeys(ctx, env, source, f, &done)
	}
	if err != nil {
		return done, source.explainPartial(err, source.pinned())
	}
	return done, markRestore(ctx, env, mark, true)
}

func refuseUnshared(shared *adminv1.SharedRestore) error {
	p, err := planOf(shared)
	if err != nil {
		return err
	}
	return p.refuse("that needs --parts")
}

// followKeys does the rest of a full restore, once all keys are written.
func followKeys(ctx context.Context, env *cmdenv.Env, source *Source, f Flags, done *restoreResult) (err error) {
	if source.seeded {
		err = awaitReplicas(ctx, env)
	}
	if err == nil && !f.noSettings {
		done.settings, err = restoreSettings(ctx, env, source.Past.SettingsToRestore())
	}
	if err == nil && !f.noAccess { // last, so that applications are refused until their data is complete
		done.access, err = restoreAccessIfPossible(ctx, env, source)
	}
	return err
}

// explainPartial adds the next step to the error of a restore that has marked the cluster.
func (s *Source) explainPartial(err error, retryFlags string) error {
	if _, damaged := errors.AsType[*backup.DamagedError](err); damaged {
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

// writeAllKeys uses a new client, which therefore knows the current size limits.
func writeAllKeys(ctx context.Context, env *cmdenv.Env, source *Source, resumed bool) (done backup.Restored, err error) {
	var fence []client.Option
	if source.part != nil {
		fence = append(fence, source.part.Fence())
	}
	to, err := openRestoreTarget(ctx, env, fence...)
	if err != nil {
		return done, err
	}
	defer func() { err = errors.Join(err, to.Client.Close()) }()
	to.Resumed = resumed || source.seeded
	checkpoint, stop := keepCheckpoint(ctx, env, source, resumed)
	defer stop()
	o := backup.RestoreOptions{Only: backup.Selection{Slots: source.slots()}, Checkpoint: checkpoint, Resumed: resumed, Seeded: source.seeded}
	_, bytes := source.Past.Stored()
	if done, err = writeKeys(ctx, env, source, o, to, source.shareOf(bytes)); err != nil {
		return done, err
	}
	return done, checkKeyCount(ctx, to.Client, source.slots(), done)
}

// planRestore returns the mark for the cluster, which must be empty unless the mark of its unfinished restore
// says that it has a part of this source already.
func planRestore(ctx context.Context, env *cmdenv.Env, source *Source, unfinished string) (mark string, err error) {
	source.seeded = seedmark.Is(unfinished)
	if source.seeded {
		err = resumeSeeding(ctx, env.Out, source, unfinished)
	} else if unfinished != "" {
		err = resumeRestore(ctx, env.Out, source, unfinished)
	}
	if err == nil {
		err = source.Verify(ctx, backup.Selection{}, false)
	}
	if err != nil || unfinished != "" {
		return unfinished, err
	}
	return source.mark(), requireEmpty(ctx, env)
}

func requireEmpty(ctx context.Context, env *cmdenv.Env) error {
	to, err := openRestoreTarget(ctx, env)
	if err != nil {
		return err
	}
	defer to.Client.Close() // it has written nothing
	for item, err := range to.Client.Scan(ctx, client.All(), client.KeysOnly(), client.Limit(1)) {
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
	if text != "latest" || !source.Past.At.Equal(backup.Latest) || partial != source.Past.PartialTxns {
		return conflict
	}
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
	source.Past.PartialTxns = partial
	if source.resumeTTLs {
		source.Past.Now = source.time
	}
	out.Note("resuming with backup %s, which the unfinished restore used, and its changes until %s", id, source.time().Format(time.RFC3339))
	return nil
}

// checkKeyCount notices keys that were deleted during the restore, as kvctl backup abandon-restore does.
func checkKeyCount(ctx context.Context, c *client.Client, slots shardmap.Arc, done backup.Restored) error {
	count, err := c.Count(ctx, client.All().InSlots(slots))
	if want := uint64(done.Records - done.Expiring); err == nil && count < want {
		return &exit.Error{Code: exit.Conflict, Err: fmt.Errorf("%d keys without a TTL were written, but the cluster has only %d keys", want, count),
			Hint: "stop the client that deletes keys until the restore is complete"}
	}
	return err
}

func markRestore(ctx context.Context, env *cmdenv.Env, mark string, done bool) error {
	request := &adminv1.MarkRestoreRequest{Backup: mark, Done: done}
	_, err := admin.Call(ctx, env.SystemLeader(env.TimeoutOr(cmdenv.FailoverTimeout)), admin.Conn.MarkRestore, request)
	return err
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
