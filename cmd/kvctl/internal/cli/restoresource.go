package cli

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/ringfort/ringfort/cluster/backup"
	"github.com/ringfort/ringfort/cmd/kvctl/internal/cmdenv"
	"github.com/ringfort/ringfort/cmd/kvctl/internal/cmdline"
	"github.com/ringfort/ringfort/cmd/kvctl/internal/exit"
	"github.com/ringfort/ringfort/cmd/kvctl/internal/output"
)

// sourceFlags choose the backup and the point in time to restore.
type sourceFlags struct{ from, id, at, keyFile string }

// register defines all of them but --from, which not every command requires.
func (f *sourceFlags) register(cmd *cobra.Command) {
	chosenBackup(cmd, &f.id)
	cmd.Flags().StringVar(&f.at, "at", "", "time to restore: 2026-12-23T09:30:00Z, Unix seconds, -10m or latest; --id then only chooses the cluster")
	cmdline.RefuseEmpty(cmd.Flags(), "at", "specify a time or latest")
	cmd.Flags().StringVar(&f.keyFile, "key-file", "", "file with the private key of an encrypted backup, as age-keygen writes it")
	cmdline.RefuseEmpty(cmd.Flags(), "key-file", "specify the key file from age-keygen")
}

// restoreSource is the state that a restore reads.
type restoreSource struct {
	storage backup.Storage
	past    *backup.Past
	keys    backup.Keys
}

// openSource finds what the flags name. It contacts the cluster only for a relative time.
func openSource(ctx context.Context, env *cmdenv.Env, f sourceFlags) (_ *restoreSource, err error) {
	var at time.Time
	if f.at != "" {
		if at, err = parseAt(f.at, time.Now()); err != nil {
			return nil, err
		}
	}
	storage, m, err := findBackup(ctx, env.Getenv, f.from, f.id)
	if err != nil {
		return nil, err
	}
	s := &restoreSource{storage: storage, past: &backup.Past{Manifest: m}}
	if f.keyFile != "" {
		if s.keys, err = backup.ReadKeys(f.keyFile); err != nil {
			return nil, exit.Usagef("", "--key-file: %w", err)
		}
	}
	if f.at == "" {
		return s, nil
	}
	if strings.HasPrefix(f.at, "-") {
		if at, err = relativeTime(ctx, env, f.at); err != nil {
			return nil, err
		}
	}
	s.past, err = backup.FindPast(ctx, storage, m, at)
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
	return s, damageOf(err)
}

// verify checks that the selected data can be decrypted and is complete; with read, also its checksums.
func (s *restoreSource) verify(ctx context.Context, only backup.Selection, read bool) error {
	if err := s.checkKeys(); err != nil {
		return err
	}
	return damageOf(s.past.VerifySelected(ctx, s.storage, only, read))
}

func (s *restoreSource) checkKeys() error {
	key, what := s.past.MissingKey(s.keys), "backup "+s.past.ID+" is"
	if key == "" {
		return nil
	}
	if key != s.past.ToKey {
		what = "changes after backup " + s.past.ID + " are"
	}
	if len(s.keys) == 0 {
		return exit.Usagef("pass the private key with --key-file FILE", "%s encrypted for %s", what, backup.DescribeKeys(key))
	}
	return exit.Usagef("add that private key to the file, which may hold several", "%s encrypted for %s, whose private key is not in --key-file", what, backup.DescribeKeys(key))
}

// time is the time of the state.
func (s *restoreSource) time() time.Time {
	switch at := s.past.At; {
	case at.IsZero():
		return s.past.Time.UTC()
	case at.Equal(backup.Latest):
		return s.past.Until.UTC()
	default:
		return at.UTC()
	}
}

// String names the backup and the time.
func (s *restoreSource) String() string {
	return fmt.Sprintf("backup %s as of %s", s.past.ID, s.time().Format(time.RFC3339Nano))
}

// mark identifies the source in the status of a cluster that is being restored: ID or ID@TIME,
// and then partialTxnsMark if that applies.
func (s *restoreSource) mark() string {
	if s.past.PartialTxns {
		return markOf(s.past.ID, s.past.At) + partialTxnsMark
	}
	return markOf(s.past.ID, s.past.At)
}

// pinned returns flags that choose this source again, although "newest" and "-10m" move on.
func (s *restoreSource) pinned() string { return flagsOfMark(s.mark()) }

// noteSource says what is restored, and warns if that leaves recorded changes out.
func noteSource(ctx context.Context, out *output.Printer, s *restoreSource) {
	out.Note("restoring %s, of cluster %s", s, s.past.ClusterID)
	noteOmittedChanges(ctx, out, s)
}

// usualSpread is more than a recording that keeps up has at its default interval.
const usualSpread = 2 * time.Minute

func noteOmittedChanges(ctx context.Context, out *output.Printer, s *restoreSource) {
	if lead, since := s.past.Lead(); lead > 0 {
		out.Note("warning: a shard's versions were at least %s ahead of the time at which they were recorded, so its changes between "+
			"%s and --at may be missing; --at latest restores all recorded changes", lead.Truncate(time.Second), since.UTC().Format(time.RFC3339))
	}
	if spread := s.past.Spread(); spread > usualSpread {
		advice := ""
		if !s.past.VersionsAhead() {
			advice = "; --at " + s.past.Until.UTC().Format(time.RFC3339Nano) + " restores the same time in all"
		}
		out.Note("warning: some shards may be restored to a time up to %s later than others%s", spread.Round(time.Second), advice)
	}
	if !s.past.At.IsZero() {
		return
	}
	switch all, until, err := backup.Followed(ctx, s.storage, s.past.Manifest); {
	case all != nil && all.HasChanges():
		out.Note("warning: changes were recorded until %s and are not restored; --at latest includes them", until.UTC().Format(time.RFC3339))
	case err != nil: // the backup itself does not need them
		out.Note("warning: cannot tell whether changes were recorded after this backup: %v", err)
	}
}
