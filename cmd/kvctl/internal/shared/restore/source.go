package restore

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/ringfort/ringfort/cluster/backup"
	"github.com/ringfort/ringfort/cluster/backup/locations"
	"github.com/ringfort/ringfort/cluster/backup/restores"
	"github.com/ringfort/ringfort/cluster/sharedrestore"
	"github.com/ringfort/ringfort/cmd/kvctl/internal/cmdenv"
	"github.com/ringfort/ringfort/cmd/kvctl/internal/cmdline"
	"github.com/ringfort/ringfort/cmd/kvctl/internal/exit"
	"github.com/ringfort/ringfort/cmd/kvctl/internal/output"
	"github.com/ringfort/ringfort/cmd/kvctl/internal/shared/backups"
	"github.com/ringfort/ringfort/cmd/kvctl/internal/shared/timeflag"
	"github.com/ringfort/ringfort/shardmap"
)

// SourceFlags choose the backup and the point in time to restore.
type SourceFlags struct{ From, ID, at, keyFile string }

// Register defines all of them but --from, which not every command requires.
func (f *SourceFlags) Register(cmd *cobra.Command) {
	backups.IDFlag(cmd, &f.ID)
	cmd.Flags().StringVar(&f.at, "at", "", "time to restore: 2026-12-23T09:30:00Z, Unix seconds, -10m or latest (the default without --id); --id then only chooses the cluster")
	cmdline.RefuseEmpty(cmd.Flags(), "at", "specify a time or latest")
	cmd.Flags().StringVar(&f.keyFile, "key-file", "", "file with the private key of an encrypted backup, as age-keygen writes it")
	cmdline.RefuseEmpty(cmd.Flags(), "key-file", "specify the key file from age-keygen")
}

// time returns --at, or its default. It is empty for a backup without its recorded changes.
func (f SourceFlags) time() string {
	if f.at == "" && f.ID == "" {
		return "latest"
	}
	return f.at
}

// Source is the state that a restore reads, and how it is written.
type Source struct {
	storage locations.Storage
	Past    *backup.Past
	keys    backup.Keys

	resumeTTLs bool
	seeded     bool  // as in backup.RestoreOptions
	rate       int64 // likewise
	yields     bool  // to the clients of the cluster

	olderAccess bool // the operator accepts that newer users and roles are lost

	lostShard bool // see LostShard
	byDefault bool // neither --at nor --id has chosen the time

	part *sharedrestore.Part // nil in a restore into a live cluster
}

// shareOf estimates how many of the source's bytes are in its part.
func (s *Source) shareOf(bytes int64) int64 {
	return int64(float64(bytes) * float64(s.part.Slots.Len()) / shardmap.Slots)
}

func (s *Source) readKeys(file string) (err error) {
	if file == "" {
		return nil
	}
	s.keys, err = backup.ReadKeys(file)
	if err != nil {
		return exit.Usagef("", "--key-file: %w", err)
	}
	return nil
}

// openSource finds what the flags name. It contacts the cluster only for a relative time.
func openSource(ctx context.Context, env *cmdenv.Env, f SourceFlags) (_ *Source, err error) {
	var at time.Time
	if f.at != "" {
		if at, err = timeflag.ParseAt(f.at, time.Now()); err != nil {
			return nil, err
		}
	}
	ctx = backups.WithProgress(ctx, env.Out)
	storage, m, err := backups.Find(ctx, env.Getenv, f.From, f.ID)
	if err != nil {
		return nil, err
	}
	s := &Source{storage: storage, Past: &backup.Past{Manifest: m}}
	if err := s.readKeys(f.keyFile); err != nil {
		return nil, err
	}
	if f.at == "" {
		s.Past.Fate = backup.FateOf(ctx, storage, m)
		return s, nil
	}
	if strings.HasPrefix(f.at, "-") {
		if at, err = backups.RelativeTime(ctx, env, f.at); err != nil {
			return nil, err
		}
	}
	s.Past, err = backup.FindPast(ctx, storage, m, at)
	if _, replaced := errors.AsType[*backup.ReplacedError](err); replaced {
		return nil, &exit.Error{Code: exit.NotFound, Err: err, Hint: "use the location of that cluster, or an earlier time; --at latest reads the last state of the replaced one"}
	}
	if gap, is := errors.AsType[*backup.GapError](err); is && gap.Cause == nil {
		hint := "kvctl backup list shows which times can be restored"
		if gap.After.IsZero() { // an earlier time would lose writes that may be about to arrive
			hint += "; if kvctl backup follow is running, retry after it has written its next segment (--every)"
		}
		return nil, &exit.Error{Code: exit.NotFound, Err: err, Hint: hint}
	} else if is && !gap.Before.IsZero() {
		return nil, &exit.Error{Code: exit.Unhealthy, Err: fmt.Errorf("the backup is damaged: %w", err),
			Hint: "if the location is a copy, wait until it is complete, or fetch the object from the original; otherwise --at " +
				gap.Before.UTC().Format(time.RFC3339Nano) + " restores the last intact state, without the later writes"}
	}
	return s, backups.ExplainDamage(err)
}

// Verify checks that the selected data can be decrypted and is complete; with read, also its checksums.
func (s *Source) Verify(ctx context.Context, only restores.Selection, read bool) error {
	if err := s.checkKeys(); err != nil {
		return err
	}
	return backups.ExplainDamage(restores.VerifySelected(ctx, s.Past, s.storage, only, read))
}

func (s *Source) checkKeys() error {
	key, what := s.Past.MissingKey(s.keys), "backup "+s.Past.ID+" is"
	if key == "" {
		return nil
	}
	if key != s.Past.ToKey {
		what = "changes after backup " + s.Past.ID + " are"
	}
	if len(s.keys) == 0 {
		return exit.Usagef("pass the private key with --key-file FILE", "%s encrypted for %s", what, backup.DescribeKeys(key))
	}
	return exit.Usagef("add that private key to the file, which may hold several", "%s encrypted for %s, whose private key is not in --key-file", what, backup.DescribeKeys(key))
}

// setClock lets keys expire by the cluster's clock, unless --resume-ttls has chosen another.
func (s *Source) setClock(ctx context.Context, env *cmdenv.Env) {
	if s.Past.Now == nil {
		clusterClock := backups.ClusterClock(env)
		clusterClock.Sync(ctx)
		s.Past.Now = clusterClock.Now
	}
}

// time is the time of the state.
func (s *Source) time() time.Time {
	switch at := s.Past.At; {
	case at.IsZero():
		return s.Past.Time.UTC()
	case at.Equal(backup.Latest):
		return s.Past.Fate.Limit(s.Past.Until).UTC()
	default:
		return at.UTC()
	}
}

// String names the backup and the time.
func (s *Source) String() string {
	return fmt.Sprintf("backup %s as of %s", s.Past.ID, s.time().Format(time.RFC3339Nano))
}

// mark identifies the source in the status of a cluster that is being restored: ID or ID@TIME,
// and then partialTxnsMark if that applies.
func (s *Source) mark() string {
	if s.marksPartialTxns() {
		return markOf(s.Past.ID, s.Past.At) + partialTxnsMark
	}
	return markOf(s.Past.ID, s.Past.At)
}

// marksPartialTxns leaves out a lost shard, because kvctl shard recreate has no flag for that.
func (s *Source) marksPartialTxns() bool { return s.Past.PartialTxns && !s.lostShard }

// pinned returns flags that choose this source again, although "newest" and "-10m" move on.
func (s *Source) pinned() string { return flagsOfMark(s.mark()) }

// noteSource says what is restored, and warns if that leaves recorded changes out.
func noteSource(ctx context.Context, out *output.Printer, s *Source) {
	out.Note("restoring %s, of cluster %s", s, s.Past.ClusterID)
	NoteOmittedChanges(ctx, out, s)
}

// usualSpread is more than a recording that keeps up has at its default interval.
const usualSpread = 2 * time.Minute

// NoteOmittedChanges warns if the source leaves out recorded changes.
func NoteOmittedChanges(ctx context.Context, out *output.Printer, s *Source) {
	backups.Warn(out, s.Past.Fate.Warnings(s.Past.ClusterID))
	if lead, since := s.Past.Lead(); lead > 0 {
		out.Note("warning: a shard's versions were at least %s ahead of the time at which they were recorded, so its changes between "+
			"%s and --at may be missing; --at latest restores all recorded changes", lead.Truncate(time.Second), since.UTC().Format(time.RFC3339))
	}
	if spread := s.Past.Spread(); spread > usualSpread {
		advice := ""
		if !s.Past.VersionsAhead() {
			advice = "; --at " + s.Past.Until.UTC().Format(time.RFC3339Nano) + " restores the same time in all"
		}
		out.Note("warning: some shards may be restored to a time up to %s later than others%s", spread.Round(time.Second), advice)
	}
	if !s.Past.At.IsZero() {
		return
	}
	switch all, until, err := backup.Followed(ctx, s.storage, s.Past.Manifest); {
	case all != nil && all.HasChanges():
		out.Note("warning: changes were recorded until %s and are not restored; --at latest includes them", until.UTC().Format(time.RFC3339))
	case err != nil: // the backup itself does not need them
		out.Note("warning: cannot tell whether changes were recorded after this backup: %v", err)
	}
}
