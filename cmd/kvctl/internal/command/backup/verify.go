package backup

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/dustin/go-humanize"
	"github.com/spf13/cobra"

	"github.com/ringfort/ringfort/cluster/backup"
	"github.com/ringfort/ringfort/cluster/backup/locations"
	"github.com/ringfort/ringfort/cmd/kvctl/internal/cmdenv"
	"github.com/ringfort/ringfort/cmd/kvctl/internal/cmdline"
	"github.com/ringfort/ringfort/cmd/kvctl/internal/output"
	"github.com/ringfort/ringfort/cmd/kvctl/internal/shared/backups"
	"github.com/ringfort/ringfort/cmd/kvctl/internal/shared/keyspace"
)

type verifyBackupFlags struct {
	from, id string
	all      bool
}

func verifyBackupCommand(env *cmdenv.Env) *cobra.Command {
	var f verifyBackupFlags
	cmd := &cobra.Command{
		Use:   "verify --from DIR",
		Short: "Verify that a backup is complete",
		Long: `Read every object of a backup, and of the changes recorded after it, and compare its checksum. No
private key is needed. Exit code 9 means damage, and the message names each damaged object. It also
means that the changes after the newest backup have a gap, or end during an unfinished restore. An
earlier gap only causes a warning.

By default the newest backup is verified, and other backups that are not restorable cause a warning.
--all verifies every backup. -o json prints the fields of kvctl backup list, as an array with --all.`,
		Example: `  kvctl backup verify --from /mnt/backups --all`,
		RunE: func(cmd *cobra.Command, _ []string) error {
			if err := cmdline.Exclusive(cmd, "all", "id"); err != nil {
				return err
			}
			return verifyBackups(cmd.Context(), env, f)
		},
	}
	storageFlag(cmd, &f.from, "from")
	backups.IDFlag(cmd, &f.id)
	cmd.Flags().BoolVar(&f.all, "all", false, "verify every backup in the location")
	cmd.Flags().Bool("read", false, "has no effect, because the data is always read")
	return cmd
}

func verifyBackups(ctx context.Context, env *cmdenv.Env, f verifyBackupFlags) (err error) {
	ctx = backups.WithProgress(ctx, env.Out)
	var from locations.Storage
	var only *backup.Manifest
	if f.all {
		from, err = backups.OpenLocation(env.Getenv, f.from)
	} else {
		from, only, err = backups.Find(ctx, env.Getenv, f.from, f.id)
	}
	if err != nil {
		return err
	}
	catalog, err := backup.OpenCatalog(ctx, from)
	if err != nil {
		return err
	}
	defer backups.Warn(env.Out, catalog.ReadFates(ctx))
	chosen := catalog.Entries
	if !f.all {
		chosen = func() []backup.Entry { return []backup.Entry{catalog.Entry(only)} }
	}
	if err := readPacks(ctx, env.Out, catalog, catalog.Packs(chosen())); err != nil {
		return err
	}
	entries := chosen()
	if len(entries) == 0 {
		return noBackups(f.from)
	}
	err = printVerified(env.Out, entries, f.all)
	if err == nil {
		unchosen := func(e backup.Entry) bool { return !f.all && e.ID != only.ID }
		err = checkLatest(catalog, slices.DeleteFunc(catalog.Newest(), unchosen))
	}
	if !f.all {
		entries = catalog.Entries()
	}
	if err == nil {
		warnUnrestorable(env.Out, entries)
	}
	warnOfGaps(env.Out, entries)
	return err
}

func readPacks(ctx context.Context, out *output.Printer, catalog *backup.Catalog, packs []backup.Pack) error {
	var total int64
	for _, p := range packs {
		total += p.Stored()
	}
	bar := out.NewBar("comparing", total, true)
	defer bar.Finish()
	return catalog.Read(ctx, packs, bar.Add)
}

// printVerified reports the intact backups and returns the damage of the others.
func printVerified(out *output.Printer, entries []backup.Entry, all bool) (damage error) {
	lines, asJSON := linesOf(entries), out.Format == "json"
	for i, e := range entries {
		if err := errors.Join(e.Problem, e.ChangesProblem); err != nil {
			damage = errors.Join(damage, fmt.Errorf("%s: %w", e.ID, err))
		} else if !asJSON {
			followed := ""
			if !e.Until.IsZero() {
				followed = ", and all changes until " + e.Until.Format(time.RFC3339)
			}
			out.Note("%s is complete: %s records, %s%s", e.ID, humanize.Comma(lines[i].Records), humanize.IBytes(uint64(lines[i].Bytes)), followed)
			keyspace.NoteEphemeral(out, e.ID, lines[i].EphemeralKeys)
		}
	}
	switch {
	case asJSON && all:
		damage = errors.Join(damage, out.JSON(lines))
	case asJSON && damage == nil:
		return out.JSON(lines[0])
	}
	return backups.ExplainDamage(damage)
}

func warnUnrestorable(out *output.Printer, entries []backup.Entry) {
	for _, e := range entries {
		if e.Problem != nil {
			out.Note("warning: backup %s is not restorable: %s", e.ID, firstDamage(e.Problem))
		}
	}
}
