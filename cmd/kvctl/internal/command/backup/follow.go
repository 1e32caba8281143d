package backup

import (
	"context"
	"strings"
	"time"

	"github.com/spf13/cobra"

	adminv1 "github.com/ringfort/ringfort/api/admin/v1"
	"github.com/ringfort/ringfort/client"
	"github.com/ringfort/ringfort/cluster/backup"
	"github.com/ringfort/ringfort/cluster/backup/locations"
	"github.com/ringfort/ringfort/cluster/backup/recording"
	"github.com/ringfort/ringfort/cmd/kvctl/internal/admin"
	"github.com/ringfort/ringfort/cmd/kvctl/internal/cmdenv"
	"github.com/ringfort/ringfort/cmd/kvctl/internal/cmdline"
	"github.com/ringfort/ringfort/cmd/kvctl/internal/exit"
	"github.com/ringfort/ringfort/cmd/kvctl/internal/shared/backups"
	"github.com/ringfort/ringfort/internal/database"
)

// accessTimeout is how long an unavailable system shard may delay a segment.
const accessTimeout = 2 * time.Second

// leastEvery bounds how many objects a follower makes.
const leastEvery = time.Second

func followCommand(env *cmdenv.Env) *cobra.Command {
	var flags backupFlags
	var every time.Duration
	cmd := &cobra.Command{
		Use:   "follow --to DIR",
		Short: "Record every change for point-in-time recovery",
		Long: `Record every change next to the backups, so that kvctl backup restore --at can restore any time.
The command runs until it is interrupted. Exit code 0 means that every write acknowledged by then is
restorable. After a restart, a crash or an outage of DIR, it resumes where it stopped.

It creates a backup whenever the changes could not be restored without one: on its first run, when
objects are missing from DIR, and when it has fallen so far behind that the nodes no longer have the
changes. Times in such a gap cannot be restored. Keep creating backups regularly, because a restore
replays all changes since the last one.

Changes are encrypted for the keys of the newest backup, also when those change, or else for the keys
of the cluster. --to-key and --no-encryption change the cluster's keys as in kvctl backup create. With
either, a new backup for other keys ends the command with exit code 4.

The command remembers the mount point and the encryption of DIR. If DIR is empty at a later start, it
fails with exit code 4 while the file system is not mounted, and with 2 instead of dropping encryption.

It needs the backup permission and read access to all keys.`,
		Example: `  kvctl backup follow --to /mnt/backups`,
		RunE: func(cmd *cobra.Command, _ []string) error {
			if every < leastEvery {
				return exit.Usagef("", "--every: %s is less than %s", every, leastEvery)
			}
			return followBackup(cmd.Context(), env, flags, every)
		},
	}
	flags.define(cmd)
	cmdline.DurationVar(cmd.Flags(), &every, "every", time.Minute, "how often to save changes; unsaved changes are lost if both the cluster and this machine fail")
	return cmd
}

func followBackup(ctx context.Context, env *cmdenv.Env, flags backupFlags, every time.Duration) error {
	to, options, err := backupOptions(ctx, env, flags)
	if err != nil {
		return err
	}
	status, err := env.Cluster.Status(ctx)
	if err != nil {
		return err
	}
	clusterClock := backups.ClusterClock(env)
	follow := recording.FollowOptions{Options: options, ClusterID: status.ClusterID, Every: every, Now: clusterClock.Now, Sync: clusterClock.Sync}
	follow.Access = func(ctx context.Context, known uint64) (*adminv1.ReadAccessResponse, error) {
		return admin.Call(ctx, env.SystemLeader(accessTimeout), admin.Conn.ReadAccess, &adminv1.ReadAccessRequest{KnownVersion: known})
	}
	if !strings.HasPrefix(flags.to, locations.S3Scheme) {
		if err := checkEncryption(ctx, env, flags, options, status.ClusterID); err != nil {
			return err
		}
		follow.Stored = rememberDirectory(env, flags.to)
		if to, err = backup.MarkDirectory(ctx, to); err != nil {
			return err
		}
	}
	if flags.choosesKeys() {
		follow.Stored = keepingKeys(ctx, env, follow.Stored)
	}
	return env.WithDatabase(ctx, database.All, func(c *client.Client) error {
		env.Out.Note("recording the changes of cluster %s", status.ClusterID)
		return backups.ExplainDamage(encryptionError(recording.Follow(ctx, backups.NewCluster(env), c, to, follow)))
	})
}
