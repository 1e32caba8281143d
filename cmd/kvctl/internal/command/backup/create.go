package backup

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/dustin/go-humanize"
	"github.com/spf13/cobra"

	"github.com/ringfort/ringfort/cluster/backup"
	"github.com/ringfort/ringfort/cluster/backup/locations"
	"github.com/ringfort/ringfort/cluster/backup/writing"
	"github.com/ringfort/ringfort/cmd/kvctl/internal/cmdenv"
	"github.com/ringfort/ringfort/cmd/kvctl/internal/cmdline"
	"github.com/ringfort/ringfort/cmd/kvctl/internal/exit"
	"github.com/ringfort/ringfort/cmd/kvctl/internal/shared/backups"
	"github.com/ringfort/ringfort/cmd/kvctl/internal/shared/keyspace"
)

func createBackupCommand(env *cmdenv.Env) *cobra.Command {
	var flags backupFlags
	cmd := &cobra.Command{
		Use:   "create --to DIR",
		Short: "Create a consistent backup of all keys, users and roles",
		Long: `Create a backup of all keys, users, roles and token hashes. It is causally consistent across
shards. Writes pause briefly at the start; the data is then read while the cluster keeps serving.

Backups are incremental, but each can be restored on its own. Data that is already in DIR is read and
checked before it is reused, and written again if it is damaged. If a node restarts, the backup
continues from a new snapshot. If the command is interrupted, run it again: it reuses what was
written. Ephemeral keys and certificates are left out.

DIR may be s3://BUCKET/PATH. Credentials come from AWS_ACCESS_KEY_ID, AWS_SECRET_ACCESS_KEY and
AWS_SESSION_TOKEN. RINGFORT_S3_CREDENTIALS=chain uses the AWS SDK credential chain instead, for IAM
roles and profiles. AWS_REGION sets the region, and AWS_ENDPOINT_URL selects another provider.

--to-key encrypts the backup for a public key from age-keygen. Only restore needs the private key.
The cluster keeps the keys, and passes them on to its standby and to a cluster that is restored from
it. By default, a backup is encrypted like the cluster's newest backup in DIR, or else for the keys of
the cluster. --no-encryption writes plaintext, and removes the keys from the cluster.

All data passes through kvctl, unless you pass --on-nodes. Each node then writes its own part to DIR,
which must be an absolute path that the nodes share or an S3 location. The nodes take credentials and
keys from their own environment, as for a schedule, and the default rate applies to each of them
separately. --on-nodes needs the grant permission.

-o json prints the fields of kvctl backup list, and written_bytes.`,
		Example: `  kvctl backup create --to /mnt/backups
  kvctl backup create --to s3://backups/shop --on-nodes`,
		RunE: func(cmd *cobra.Command, _ []string) error {
			if !flags.onNodes {
				return createBackup(cmd.Context(), env, flags)
			}
			flags.defaultRate = !cmd.Flags().Changed("rate")
			return createOnNodes(cmd.Context(), env, flags)
		},
	}
	flags.define(cmd)
	cmd.Flags().BoolVar(&flags.onNodes, "on-nodes", false, "let every node write its own part to the location")
	cmd.Flags().BoolVar(&flags.allowReplaced, "allow-replaced", false, "back up the outdated data of a cluster that its standby has replaced")
	return cmd
}

// backupFlags are the flags of the commands that write backups.
type backupFlags struct {
	to, rate      string
	keys          publicKeys
	noEncryption  bool
	newLocation   bool
	allowReplaced bool
	onNodes       bool
	defaultRate   bool // --rate was not given
}

func (f *backupFlags) define(cmd *cobra.Command) {
	storageFlag(cmd, &f.to, "to")
	rateFlag(cmd, &f.rate)
	cmd.Flags().Var(&f.keys, "to-key", "age public key to encrypt for; may be repeated (default the keys of the newest backup, or of the cluster)")
	cmdline.RefuseEmpty(cmd.Flags(), "to-key", "pass a public key, or --no-encryption")
	cmd.Flags().BoolVar(&f.noEncryption, "no-encryption", false, "write unencrypted data, and remove the cluster's keys")
	cmd.Flags().BoolVar(&f.newLocation, "new-location", false, "start again in an empty directory whose file system is no longer mounted")
}

const defaultRate = "64MiB"

func rateFlag(cmd *cobra.Command, rate *string) {
	cmd.Flags().StringVar(rate, "rate", defaultRate, "maximum bytes per second to read from the cluster; 0 is unlimited")
}

// publicKeys collects repeated --to-key flags. Set validates nothing, because pflag would quote
// the value in its error, and that may be a private key.
type publicKeys []string

func (k *publicKeys) Set(key string) error { *k = append(*k, key); return nil }
func (k *publicKeys) String() string       { return strings.Join(*k, ",") }
func (*publicKeys) Type() string           { return "string" }

// backupOptions validates the flags and opens the location.
func backupOptions(ctx context.Context, env *cmdenv.Env, f backupFlags) (to locations.Storage, o writing.Options, err error) {
	o = writing.Options{ToKey: f.keys.String(), NoEncryption: f.noEncryption, Note: env.Out.Note}
	if o.Rate, err = backups.ParseRate(f.rate); err != nil {
		return nil, o, err
	}
	if o.ToKey != "" && o.NoEncryption {
		return nil, o, exit.Usagef("", "--to-key and --no-encryption cannot be combined")
	}
	if err := backup.CheckPublicKey(o.ToKey); err != nil {
		return nil, o, exit.Usagef("age-keygen creates a key pair", "--to-key: %w", err)
	}
	if err := checkMounted(ctx, env, f); err != nil {
		return nil, o, err
	}
	to, err = backups.CreateLocation(env.Getenv, f.to)
	if err == nil && !f.choosesKeys() {
		o.ClusterKeys, err = watchClusterKeys(ctx, env)
	}
	return to, o, err
}

func createBackup(ctx context.Context, env *cmdenv.Env, flags backupFlags) error {
	to, options, err := backupOptions(ctx, env, flags)
	if err != nil {
		return err
	}
	if err := checkBackupEncryption(ctx, env, flags, options); err != nil {
		return err
	}
	bar := env.Out.NewBar("reading", -1, true)
	began := time.Now()
	options.Progress = bar.Add
	cluster := backups.NewCluster(env)
	cluster.AllowReplaced = flags.allowReplaced
	made, err := writing.Create(ctx, cluster, to, options)
	bar.Finish()
	if err != nil {
		return fmt.Errorf("no backup was created: %w", encryptionError(err))
	}
	if err := printCreated(env, lineOf(made.Manifest), made.Written, time.Since(began)); err != nil || !flags.choosesKeys() {
		return err
	}
	if err := keepKeys(ctx, env, made.ToKey); err != nil {
		return fmt.Errorf("the backup is complete, but the cluster has not kept the choice of keys, so repeat the command: %w", err)
	}
	return nil
}

func printCreated(env *cmdenv.Env, line backupLine, written int64, took time.Duration) error {
	if env.Out.Format == "json" {
		line.Written = &written
		return env.Out.JSON(line)
	}
	fmt.Fprintln(env.Out.Stdout, line.ID)
	env.Out.Note("%s records, %s of keys and values; wrote %s of new packs in %.1f s", humanize.Comma(line.Records),
		humanize.IBytes(uint64(line.Bytes)), humanize.IBytes(uint64(written)), took.Seconds())
	keyspace.NoteEphemeral(env.Out, "the backup", line.EphemeralKeys)
	return nil
}

// encryptionError adds the exit code and next step to errors about the choice of key.
func encryptionError(err error) error {
	if errors.Is(err, writing.ErrKeyNeeded) {
		return exit.Usagef("pass --to-key or --no-encryption; kvctl backup list -o json shows the keys in use", "%w", err)
	}
	if _, is := errors.AsType[*writing.KeyConflictError](err); is {
		return &exit.Error{Code: exit.Conflict, Err: err,
			Hint: "restart with that key, or without --to-key and --no-encryption to always use the key of the newest backup"}
	}
	return err
}
