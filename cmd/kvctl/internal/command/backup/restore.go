package backup

import (
	"github.com/spf13/cobra"

	"github.com/ringfort/ringfort/cmd/kvctl/internal/cmdenv"
	"github.com/ringfort/ringfort/cmd/kvctl/internal/exit"
	"github.com/ringfort/ringfort/cmd/kvctl/internal/shared/restore"
)

func restoreCommand(env *cmdenv.Env) *cobra.Command {
	var f restore.Flags
	cmd := &cobra.Command{
		Use:   "restore --from DIR",
		Short: "Restore a backup into an empty cluster, or some keys into a live one",
		Long: `Restore the newest backup with all changes that were recorded after it. --id alone restores one
backup without those changes. Checksums are verified before data is used. Keys get new versions and
keep their expiration times; keys that have expired by the cluster's time are skipped. With
--resume-ttls, each key instead gets the TTL that it had left at the restored time.

A full restore needs a cluster without keys, with any number of nodes and shards. Until it is
complete, the cluster serves no clients, and kvctl cluster status reports it as unhealthy. Repeat an
interrupted restore to resume it, or abandon it with kvctl backup abandon-restore.

All shards are written at once. Without --rate, the restore slows down while clients use the cluster.

To share a full restore among several machines, run the same command with --parts on each. The first
process fixes the backup and the time for all. Each takes a part of the slots, and then takes over
from any process that has stopped. They all exit with 0 once the restore is complete. --rate is the
limit for all parts together.

A full restore also adds users, roles and token hashes, so that applications keep their credentials.
It takes the newest ones in the location, whatever --at and --id say. It never replaces an existing
user or role and never weakens the access mode. It likewise adds the cluster settings that the
cluster has no value for. If a key or value exceeds the cluster's size limits, it raises them while
it writes. Other restores then fail before they write.

With --database, --prefix, --slots or --if-absent the cluster may be in use. The selected keys are
written and no key is deleted. If the cluster has any of the selected keys, the exit code is 4, unless
--if-absent keeps them or --overwrite replaces them. The exit code is 3 if the backup has no key in
the database or with the prefix. A large collection refuses commands until all of its elements are
written.

--namespace restores one etcd namespace into a live cluster, and --into-namespace gives it another
name. If that exists, the exit code is 4, unless --overwrite replaces it. After any restore, a
namespace has a much higher revision and no history, so that its watchers list again.

--if-absent names the first keys that it skips on standard error. --skipped writes all of them to a
file, with one {"db": …, "key": …, "type": …} line each.

--into-prefix and --into-database restore the keys under other names, beside the live ones, and never
overwrite a key. The destination must be empty, or the exit code is 4. Add --if-absent to accept
existing keys, for example to complete an interrupted restore. The exit code is 3 if all keys have expired.

--at restores a point in time, from the last backup before it and the changes that kvctl backup
follow has recorded. If changes are missing, the error names the nearest restorable times. Across
shards, a point in time is only as exact as the nodes' clocks. If the time divides a cross-slot
transaction, the slots that it wrote go back to before it, and kvctl reports by how much.

--timeout applies to each key; the default is ` + cmdenv.FailoverTimeout.String() + `. -o json prints id, time (of the restored
state), records (keys written), due (expired keys), existing (keys kept by --if-absent), access
(users, roles, mode and conflicts; null if they were not restored), settings (if any were restored)
and, for the latest time, until. If changes were left out to keep transactions whole, it adds omitted
(their number) and went_back_us.`,
		Example: `  kvctl backup restore --from /mnt/backups
  kvctl backup restore --from /mnt/backups --parts 8
  kvctl backup restore --from /mnt/backups --id 20261223
  kvctl backup restore --from /mnt/backups --at 2026-12-23T09:30:00Z
  kvctl backup restore --from /mnt/backups --at -10m --prefix user/ --if-absent
  kvctl backup restore --from /mnt/backups --at -10m --prefix user/ --overwrite
  kvctl backup restore --from /mnt/backups --at -10m --prefix user/ --into-prefix old/user/
  kvctl backup restore --from /mnt/backups --at -10m --database 1 --into-database 9`,
		RunE: func(cmd *cobra.Command, _ []string) error {
			if err := f.Check(cmd); err != nil {
				return err
			}
			return restore.Run(cmd.Context(), env, f)
		},
	}
	storageFlag(cmd, &f.From, "from")
	f.Register(cmd)
	return cmd
}

func abandonRestoreCommand(env *cmdenv.Env) *cobra.Command {
	var deleteKeys, keepKeys bool
	cmd := &cobra.Command{
		Use:        "abandon-restore --delete-keys | --keep-keys",
		SuggestFor: []string{"abort", "cancel"},
		Short:      "Abandon a restore that cannot be completed",
		Long: `Abandon a full restore, or that of a recreated shard, for example because its backup is damaged.
Until then the restored shards serve no clients, and the cluster is reported as unhealthy, accepts no
other backup and cannot be backed up. Processes of the restore that still run can write nothing more.

--delete-keys deletes every key of the cluster, or of the recreated shard, so that another backup can
be restored. --keep-keys accepts the incomplete data as it is, and serves it.

If no restore is unfinished, nothing is changed and the exit code is 4. -o json prints abandoned
(the backup) and deleted (the number of keys).`,
		Example:               `  kvctl backup abandon-restore --delete-keys`,
		DisableFlagsInUseLine: true,
		RunE: func(cmd *cobra.Command, _ []string) error {
			if deleteKeys == keepKeys {
				return exit.Usagef("--delete-keys empties the cluster for another backup; --keep-keys accepts incomplete data",
					"choose either --delete-keys or --keep-keys")
			}
			return restore.Abandon(cmd.Context(), env, deleteKeys)
		},
	}
	cmd.Flags().BoolVar(&deleteKeys, "delete-keys", false, "delete every key of the cluster, or of the recreated shard")
	cmd.Flags().BoolVar(&keepKeys, "keep-keys", false, "keep the keys that were restored so far")
	return cmd
}
