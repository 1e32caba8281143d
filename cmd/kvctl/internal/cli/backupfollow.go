package cli

import (
	"context"
	"time"

	"github.com/spf13/cobra"

	"github.com/ringfort/ringfort/client"
	"github.com/ringfort/ringfort/cmd/kvctl/internal/backup"
)

// leastEvery bounds how many objects a follower makes.
const leastEvery = time.Second

func (a *app) followCommand() *cobra.Command {
	var to, rate, key string
	var every time.Duration
	cmd := &cobra.Command{
		Use:   "follow --to DIR",
		Short: "Keep every change, so that any time can be restored",
		Long: `Keep every change behind a backup, in the same place, so that kvctl backup restore --at can restore the cluster
as it was at any time. It runs until it is interrupted, and ends with exit code 0 once everything is
written that was acknowledged before. When it is started again, after whatever end, it goes on where it was.

It makes a backup when there is none to go on from. Nodes remember the newest changes only, 4 MiB of each
shard: where some are lost, because this command did not run for long or was too slow, it says so and makes
another backup; the times between cannot be restored. Go on making backups now and then, for a restore
has to repeat all changes since the last one.

--to and --to-key are those of kvctl backup create. Without --to-key changes are encrypted if the last
backup is. It needs the rights to back up and to read all keys.`,
		Example:     `  kvctl backup follow --to /mnt/backups`,
		Args:        arguments(),
		Annotations: map[string]string{needsTarget: ""},
		RunE: func(cmd *cobra.Command, _ []string) error {
			if every < leastEvery {
				return usageErrorf("", "--every: %s is less than %s", every, leastEvery)
			}
			return a.followBackup(cmd.Context(), to, rate, key, every)
		},
	}
	storageFlag(cmd, &to, "to")
	encryptionFlag(cmd, &key)
	rateFlag(cmd, &rate)
	cmd.Flags().DurationVar(&every, "every", time.Minute, "how often changes are written: what is lost if this machine and the cluster are")
	return cmd
}

func (a *app) followBackup(ctx context.Context, place, rate, key string, every time.Duration) error {
	to, options, err := a.backupOptions(place, rate, key)
	if err != nil {
		return err
	}
	status, err := a.askStatus(ctx)
	if err != nil {
		return err
	}
	return a.withStream(ctx, func(c *client.Client) error {
		a.note("keeping the changes of cluster %s", status.ClusterID)
		return damageOf(backup.Follow(ctx, &cutCluster{app: a}, c, to, backup.FollowOptions{
			Options: options, ClusterID: status.ClusterID, Every: every, Note: a.note, Now: time.Now,
		}))
	})
}
