package restore

import (
	"cmp"
	"context"
	"strconv"
	"strings"

	"github.com/spf13/cobra"

	"github.com/ringfort/ringfort/cluster/backup/restores"
	"github.com/ringfort/ringfort/cmd/kvctl/internal/cmdenv"
	"github.com/ringfort/ringfort/cmd/kvctl/internal/cmdline"
	"github.com/ringfort/ringfort/cmd/kvctl/internal/exit"
	"github.com/ringfort/ringfort/cmd/kvctl/internal/output"
	"github.com/ringfort/ringfort/cmd/kvctl/internal/shared/backups"
	"github.com/ringfort/ringfort/internal/database"
	"github.com/ringfort/ringfort/shardmap"
)

// Flags are the flags of kvctl backup restore.
type Flags struct {
	SourceFlags
	output.Coding
	prefix, slots, database        string
	intoPrefix, intoDatabase       string
	namespace, intoNamespace       string
	skipped, rate                  string
	ifAbsent, noAccess, accessOnly bool
	partialTxns, noSettings        bool
	resumeTTLs, overwrite          bool
	olderAccess                    bool
	lostShard                      bool // the command is kvctl shard recreate
	parts                          int
}

// Register defines all flags but --from.
func (f *Flags) Register(cmd *cobra.Command) {
	f.RegisterFull(cmd)
	flags := cmd.Flags()
	flags.StringVar(&f.prefix, "prefix", "", "restore only the keys with this prefix, into a live cluster")
	cmdline.RefuseEmpty(flags, "prefix", "omit --prefix to restore all keys")
	flags.StringVar(&f.database, "database", "", "restore only this database `number`, into a live cluster; the default is all, or 0 with --prefix")
	cmdline.RefuseEmpty(flags, "database", "omit --database to restore all keys")
	flags.StringVar(&f.intoPrefix, "into-prefix", "", "replace --prefix with this prefix, or put it before each key of --database")
	cmdline.RefuseEmpty(flags, "into-prefix", "omit --into-prefix to keep the names")
	flags.StringVar(&f.intoDatabase, "into-database", "", "write the keys of --prefix or --database to this database `number`")
	cmdline.RefuseEmpty(flags, "into-database", "omit --into-database to keep the keys in their database")
	flags.StringVar(&f.namespace, "namespace", "", "restore only the etcd namespace with this `name`, into a live cluster")
	cmdline.RefuseEmpty(flags, "namespace", "omit --namespace to restore all keys")
	flags.StringVar(&f.intoNamespace, "into-namespace", "", "restore --namespace under this `name`")
	cmdline.RefuseEmpty(flags, "into-namespace", "omit --into-namespace to keep the name")
	flags.StringVar(&f.skipped, "skipped", "", "list the keys that --if-absent skips in this `file`, as NDJSON")
	cmdline.RefuseEmpty(flags, "skipped", "name a file, or omit --skipped")
	flags.StringVar(&f.rate, "rate", "", "maximum bytes per second to write, instead of yielding to clients; 0 is unlimited")
	cmdline.RefuseEmpty(flags, "rate", "omit --rate to yield to clients")
	flags.BoolVar(&f.Hex, "hex", false, "--prefix and --into-prefix are hexadecimal")
	flags.BoolVar(&f.Base64, "base64", false, "--prefix and --into-prefix are base64")
	flags.StringVar(&f.slots, "slots", "", "restore only the slots `FROM-TO`, both included, into a live cluster")
	cmdline.RefuseEmpty(flags, "slots", "omit --slots to restore all keys")
	flags.BoolVar(&f.ifAbsent, "if-absent", false, "restore only keys that do not exist, into a live cluster")
	flags.BoolVar(&f.overwrite, "overwrite", false, "let --prefix, --database, --namespace or --slots replace what exists")
	flags.BoolVar(&f.accessOnly, "access-only", false, "restore only users, roles, tokens and the access mode, into a live cluster")
}

// RegisterFull defines the flags that kvctl cluster init --from has too.
func (f *Flags) RegisterFull(cmd *cobra.Command) {
	f.SourceFlags.Register(cmd)
	flags := cmd.Flags()
	flags.BoolVar(&f.resumeTTLs, "resume-ttls", false, "give each key the TTL that it had left at the restored time, even if it has expired since")
	flags.BoolVar(&f.noAccess, "no-access", false, "do not restore users, roles, tokens and the access mode")
	flags.BoolVar(&f.olderAccess, "older-access", false, "restore the newest intact users and roles if newer ones are damaged; that may undo revocations")
	flags.BoolVar(&f.noSettings, "no-settings", false, "do not restore the cluster settings or raise size limits")
	flags.BoolVar(&f.partialTxns, "partial-txns", false, "restore every change up to --at, even if the rest of its transaction is missing")
	flags.IntVar(&f.parts, "parts", 0, "share a full restore among up to this `number` of processes, which all run the same command")
}

// CheckNewCluster is Check for the flags of RegisterFull.
func (f Flags) CheckNewCluster() error {
	if f.From == "" && f != (Flags{}) {
		return exit.Usagef("name the backup location with --from", "the flags for a restore need --from")
	}
	if err := f.checkParts(); err != nil {
		return err
	}
	return f.checkPartialTxns()
}

// Check refuses flags that do not go together.
func (f Flags) Check(cmd *cobra.Command) error {
	for _, other := range []string{"no-access", "database", "prefix", "slots", "if-absent", "resume-ttls"} {
		if err := cmdline.Exclusive(cmd, "access-only", other); err != nil {
			return err
		}
	}
	for _, other := range []string{"access-only", "database", "prefix", "slots", "into-prefix", "into-database", "parts"} {
		if err := cmdline.Exclusive(cmd, "namespace", other); err != nil {
			return err
		}
	}
	for _, other := range []string{"access-only", "database", "prefix", "slots", "if-absent", "into-prefix", "into-database"} {
		if f.parts != 0 && cmd.Flags().Changed(other) {
			return exit.Usagef("to divide a restore into a live cluster, give each process other --slots and the same fixed --at or --id",
				"--parts is for full restores, and cannot be used with --%s", other)
		}
	}
	if err := f.checkParts(); err != nil {
		return err
	}
	for _, other := range []string{"if-absent", "into-prefix", "into-database"} {
		if err := cmdline.Exclusive(cmd, "overwrite", other); err != nil {
			return err
		}
	}
	if f.skipped != "" && !f.ifAbsent {
		return exit.Usagef("", "--skipped needs --if-absent")
	}
	return f.checkPartialTxns()
}

func (f Flags) checkParts() error {
	if f.parts < 0 || f.parts > restores.MaxParts {
		return exit.Usagef("use the number of machines that will run the command", "--parts must be from 1 to %d", restores.MaxParts)
	}
	return nil
}

func (f Flags) checkPartialTxns() error {
	if f.partialTxns && f.time() == "" {
		return exit.Usagef("a backup alone always contains whole transactions", "%s needs --at", partialTxnsFlag)
	}
	return nil
}

func (f Flags) selection() (only restores.Selection, err error) {
	if f.database != "" || f.prefix != "" {
		if db, err := database.Parse(cmp.Or(f.database, "0")); err != nil {
			return only, exit.Usagef("", "--database: %w", err)
		} else if db != database.All {
			only.Database = &db
		}
	}
	prefix, err := f.Decode("--prefix", f.prefix)
	if only.Prefix = []byte(prefix); err != nil || f.slots == "" {
		return only, err
	}
	from, to, ranged := strings.Cut(f.slots, "-")
	if !ranged {
		to = from
	}
	first, badFirst := strconv.ParseUint(from, 10, 16)
	last, badLast := strconv.ParseUint(to, 10, 16)
	if badFirst != nil || badLast != nil || first > last || last >= shardmap.Slots {
		return only, exit.Usagef("kvctl cluster status shows the slots of each shard", "--slots: %q is not a range within 0-%d", f.slots, shardmap.Slots-1)
	}
	only.Slots = shardmap.Arc{From: shardmap.Slot(first), To: shardmap.Slot(last + 1)}
	return only, nil
}

// isLive reports whether the flags ask for a restore into a live cluster.
func (f Flags) isLive(only restores.Selection) bool {
	return only.Database != nil || len(only.Prefix) > 0 || f.slots != "" || f.ifAbsent
}

func (f Flags) open(ctx context.Context, env *cmdenv.Env) (*Source, error) {
	if _, err := backups.ParseRate(f.rate); err != nil { // before the location is read
		return nil, err
	}
	named := f.SourceFlags
	if !f.accessOnly { // the users do not depend on the time, nor on the recorded changes of keys
		named.at = f.time()
	}
	source, err := openSource(ctx, env, named)
	if err != nil {
		return nil, err
	}
	return source, f.configure(source)
}

// configure sets how a source is written.
func (f Flags) configure(source *Source) (err error) {
	source.Past.PartialTxns, source.lostShard = f.partialTxns || f.lostShard, f.lostShard
	source.byDefault = f.at == "" && f.ID == ""
	source.yields, source.resumeTTLs = f.rate == "", f.resumeTTLs
	source.olderAccess = f.olderAccess
	if f.resumeTTLs {
		source.Past.Now = source.time
	}
	source.rate, err = backups.ParseRate(f.rate)
	return err
}
