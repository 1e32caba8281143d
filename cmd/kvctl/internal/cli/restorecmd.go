package cli

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/dustin/go-humanize"
	"github.com/spf13/cobra"

	adminv1 "github.com/ringfort/ringfort/api/admin/v1"
	"github.com/ringfort/ringfort/client"
	"github.com/ringfort/ringfort/cmd/kvctl/internal/backup"
)

func (a *app) restoreCommand() *cobra.Command {
	var from, id, keyFile, at string
	cmd := &cobra.Command{
		Use:   "restore --from DIR",
		Short: "Write a backup into an empty cluster",
		Long: `Write a backup into a cluster that has no keys, with any number of nodes and shards. Each object is
compared with its sum before it is used, and a damaged one is named. Keys get new versions; deadlines
stay what they were, by this machine's clock, and keys whose time is over are left out.

--at restores the cluster as it was at a time, from the last backup before it and the changes that kvctl backup follow has
kept; --at latest takes all changes that there are. The error names the nearest times that can be had if some are not
there. The time is that of each shard: two shards are as exact to each other as the nodes' clocks.

Until all keys are there kvctl cluster status says that the cluster is being restored. A restore that was
cut short goes on when the command is repeated. --timeout is for one key; ` + importTimeout.String() + ` by default.

-o json prints id, records and due, the keys that are left out; with --at latest also until, the time that was reached.`,
		Example: `  kvctl backup restore --from /mnt/backups
  kvctl backup restore --from /mnt/backups --id 20261223
  kvctl backup restore --from /mnt/backups --at 2026-12-23T09:30:00Z`,
		Args:        arguments(),
		Annotations: map[string]string{needsTarget: ""},
		RunE:        func(cmd *cobra.Command, _ []string) error { return a.restore(cmd.Context(), from, id, at, keyFile) },
	}
	storageFlag(cmd, &from, "from")
	chosenBackup(cmd, &id)
	cmd.Flags().StringVar(&at, "at", "", "time to restore, such as 2026-12-23T09:30:00Z, or latest; --id then only says of which cluster")
	refuseEmpty(cmd.Flags(), "at", "name a time, or latest")
	cmd.Flags().StringVar(&keyFile, "key-file", "", "file with the private key of an encrypted backup, as age-keygen writes it")
	refuseEmpty(cmd.Flags(), "key-file", "name the file that age-keygen has written")
	return cmd
}

func (a *app) restore(ctx context.Context, place, id, at, keyFile string) (err error) {
	var moment time.Time
	if at != "" {
		if moment, err = parseAt(at, time.Now()); err != nil {
			return err
		}
	}
	from, m, err := a.findBackup(ctx, place, id)
	if err != nil {
		return err
	}
	past, name := &backup.Past{Manifest: m}, m.ID // name is what the cluster has a part of
	if at != "" {
		if past, err = a.pastToRestore(ctx, from, m, moment); err != nil {
			return err
		}
		name = past.ID + "@" + at
	}
	var keys backup.Keys
	if keyFile != "" {
		if keys, err = backup.ReadKeys(keyFile); err != nil {
			return usageErrorf("", "--key-file: %w", err)
		}
		if key := past.MissingKey(keys); key != "" {
			return usageErrorf("name the file that has it; one file may have several keys",
				"--key-file: backup %s is encrypted for %s, whose private key is not in %s", past.ID, key, keyFile)
		}
	} else if key := past.EncryptedFor(); key != "" {
		return usageErrorf("name the file with its private key: --key-file FILE", "backup %s is encrypted for %s", past.ID, key)
	}
	timeout := a.timeoutOr(importTimeout)
	c, err := a.openClient(ctx, client.WithUnreachableTimeout(timeout))
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, c.Close()) }()
	if err := past.Verify(ctx, from, false, func(int) {}); err != nil {
		return damageOf(err)
	}
	if err := a.beginRestore(ctx, c, name); err != nil {
		return err
	}
	_, data := past.Stored()
	bar := a.newBar("writing", data, true)
	began := time.Now()
	done, err := past.Restore(ctx, from, keys, restored{records{c}, timeout}, bar.add)
	bar.finish()
	a.note("%s records in %.1f s; %s were due and are left out", humanize.Comma(done.Records), time.Since(began).Seconds(), humanize.Comma(done.Due))
	if err != nil {
		return fmt.Errorf("the cluster has a part of the backup only; repeat the command to go on: %w", damageOf(err))
	}
	if err := a.markRestore(ctx, name, true); err != nil {
		return err
	}
	return a.printRestored(past, done)
}

func (a *app) printRestored(past *backup.Past, done backup.Restored) error {
	var until time.Time
	if past.At.Equal(backup.Latest) {
		until = past.Until
		a.note("restored with all changes until %s", until.Format(time.RFC3339))
	}
	if a.settings.Output != "json" {
		return nil
	}
	return a.printJSON(struct {
		ID      string    `json:"id"`
		Records int64     `json:"records"`
		Due     int64     `json:"due"`
		Until   time.Time `json:"until,omitzero"`
	}{past.ID, done.Records, done.Due, until})
}

// pastToRestore is what findPast finds, unless the cluster has a part of what was the latest before there was a
// newer backup. That one, written over it, would leave the keys that were deleted between the two.
func (a *app) pastToRestore(ctx context.Context, from backup.Storage, m *backup.Manifest, at time.Time) (*backup.Past, error) {
	past, err := findPast(ctx, from, m, at)
	if err != nil || at != backup.Latest {
		return past, err
	}
	status, err := a.askStatus(ctx)
	id, begun := "", false
	if err == nil {
		id, begun = strings.CutSuffix(status.Restoring, "@latest")
	}
	if !begun || id == past.ID {
		return past, err
	}
	earlier, err := backup.Find(ctx, from, id)
	if errors.Is(err, backup.ErrNone) || err == nil && earlier.ClusterID != m.ClusterID {
		return past, nil // the cluster refuses it
	}
	if err != nil {
		return nil, damageOf(err)
	}
	past, until, err := backup.Followed(ctx, from, earlier)
	if err != nil {
		return nil, damageOf(err)
	}
	a.note("going on with backup %s, though there is a newer one, and its changes until %s", id, until.Format(time.RFC3339))
	return past, nil
}

// restored are records of which each has its own time.
type restored struct {
	records
	timeout time.Duration
}

var _ backup.Target = restored{}

// Put implements backup.Target.
func (r restored) Put(ctx context.Context, key string, value []byte, ttl time.Duration) error {
	ctx, cancel := context.WithTimeout(ctx, r.timeout)
	defer cancel()
	return r.records.Put(ctx, key, value, ttl)
}

// Delete implements backup.Target.
func (r restored) Delete(ctx context.Context, key string) error {
	ctx, cancel := context.WithTimeout(ctx, r.timeout)
	defer cancel()
	_, err := r.client.Delete(ctx, key)
	return err
}

// Expire implements backup.Target.
func (r restored) Expire(ctx context.Context, key string, ttl time.Duration) error {
	ctx, cancel := context.WithTimeout(ctx, r.timeout)
	defer cancel()
	_, err := r.client.Expire(ctx, key, ttl)
	return err
}

// beginRestore marks the cluster, which must be empty unless it has a part of this backup already.
func (a *app) beginRestore(ctx context.Context, c *client.Client, id string) error {
	status, err := a.askStatus(ctx)
	if err != nil {
		return err
	}
	if status.Restoring != id {
		for item, err := range c.Scan(ctx, client.All(), client.KeysOnly(), client.Limit(1)) {
			if err != nil {
				return err
			}
			return &commandError{code: exitConflict, err: fmt.Errorf("the cluster is not empty: it has the key %q, for example", item.Key),
				hint: "restore into a new cluster; kvctl import adds the keys of an export to those that are there"}
		}
	}
	return a.markRestore(ctx, id, false)
}

func (a *app) markRestore(ctx context.Context, id string, done bool) error {
	return a.askSystemLeader(ctx, a.timeoutOr(importTimeout), func(ctx context.Context, admin adminv1.AdminClient) error {
		_, err := admin.MarkRestore(ctx, &adminv1.MarkRestoreRequest{Backup: id, Done: done})
		return err
	})
}

// findPast finds the changes that follow a backup up to a time.
func findPast(ctx context.Context, from backup.Storage, m *backup.Manifest, at time.Time) (*backup.Past, error) {
	p, err := backup.FindPast(ctx, from, m, at)
	if gap := (*backup.GapError)(nil); errors.As(err, &gap) && gap.Cause == nil {
		return nil, &commandError{code: exitNotFound, err: err, hint: "kvctl backup list shows from when until when changes are there"}
	}
	return p, damageOf(err)
}
