package cli

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"math"
	"strings"
	"time"

	"github.com/dustin/go-humanize"
	"github.com/spf13/cobra"

	"github.com/ringfort/ringfort/cmd/kvctl/internal/backup"
)

func (a *app) backupCommand() *cobra.Command {
	cmd := &cobra.Command{Use: "backup", Short: "Back the whole cluster up, and restore it"}
	cmd.AddCommand(a.createBackupCommand(), a.followCommand(), a.listBackupsCommand(), a.verifyBackupCommand(), a.restoreCommand(), a.pruneBackupsCommand())
	cmd.AddCommand(a.abandonRestoreCommand())
	parent(cmd)
	return cmd
}

// storageFlag is the flag that names where backups are.
func storageFlag(cmd *cobra.Command, place *string, name string) {
	cmd.Flags().StringVar(place, name, "", "directory of the backups, or s3://BUCKET/PATH")
	refuseEmpty(cmd.Flags(), name, "name a directory, or s3://BUCKET/PATH")
	if err := cmd.MarkFlagRequired(name); err != nil {
		panic(err) // it was defined above
	}
}

func chosenBackup(cmd *cobra.Command, id *string) {
	cmd.Flags().StringVar(id, "id", "", "the backup, or how its id begins (default the newest, if all are of one cluster)")
	refuseEmpty(cmd.Flags(), "id", "leave --id out to use the newest backup")
}

func (a *app) createBackupCommand() *cobra.Command {
	var to, rate, key string
	cmd := &cobra.Command{
		Use:   "create --to DIR",
		Short: "Back all keys up, as they are at one moment",
		Long: `Back all keys up, as they are at one moment: with each write there is everything that its
writer had seen acknowledged before, in whatever shard. Writes wait for about
as long as one of them takes at the beginning; the rest takes as long as reading all data.

Every backup is whole by itself, and adds to the directory only what is not there
already. One that was cut short is none: repeat the command, and it goes on with what is
written. Users and roles are not in it, nor settings of the cluster.

DIR may be s3://BUCKET/PATH. Then AWS_ACCESS_KEY_ID, AWS_SECRET_ACCESS_KEY and, if there is one,
AWS_SESSION_TOKEN are the credentials, AWS_REGION is the region, and AWS_ENDPOINT_URL another store than
Amazon's. --to-key encrypts keys and values for whoever has the private key, which age-keygen makes and
restore wants; this machine need not have it.

-o json prints id, time, cluster_id, records, bytes (of keys and values) and written_bytes.`,
		Example:     `  kvctl backup create --to /mnt/backups`,
		Args:        arguments(),
		Annotations: map[string]string{needsTarget: ""},
		RunE:        func(cmd *cobra.Command, _ []string) error { return a.createBackup(cmd.Context(), to, rate, key) },
	}
	storageFlag(cmd, &to, "to")
	rateFlag(cmd, &rate)
	encryptionFlag(cmd, &key)
	return cmd
}

func rateFlag(cmd *cobra.Command, rate *string) {
	cmd.Flags().StringVar(rate, "rate", "64MiB", "bytes per second that are read at most, so that clients hardly notice; 0 is no bound")
}

func encryptionFlag(cmd *cobra.Command, key *string) {
	cmd.Flags().StringVar(key, "to-key", "", "public key, age1…, for which keys and values are encrypted")
	refuseEmpty(cmd.Flags(), "to-key", "leave --to-key out to write what everybody can read")
}

// backupLine is a backup in JSON.
type backupLine struct {
	ID      string    `json:"id"`
	Time    time.Time `json:"time"`
	Cluster string    `json:"cluster_id,omitempty"`
	Records int64     `json:"records"`
	Bytes   int64     `json:"bytes"`
	Written *int64    `json:"written_bytes,omitempty"`
	Until   time.Time `json:"until,omitzero"`
	Problem string    `json:"problem,omitempty"`
}

func lineOf(m *backup.Manifest) backupLine {
	records, data, _ := m.Totals()
	return backupLine{ID: m.ID, Time: m.Time, Cluster: m.ClusterID, Records: records, Bytes: data}
}

// backupOptions checks what was typed, and opens the place.
func (a *app) backupOptions(place, rate, key string) (to backup.Storage, o backup.Options, err error) {
	if rate != "" {
		perSecond, err := humanize.ParseBytes(strings.TrimSuffix(rate, "/s"))
		if err != nil || perSecond > math.MaxInt64 {
			return nil, o, usageErrorf("", "--rate: %q is not a size such as 32MiB", rate)
		}
		o.Rate = int64(perSecond)
	}
	if o.ToKey = key; key != "" {
		if err := backup.CheckPublicKey(key); err != nil {
			return nil, o, usageErrorf("age-keygen makes a pair of keys", "--to-key: %w", err)
		}
	}
	to, err = a.createLocation(place)
	return to, o, err
}

func (a *app) createBackup(ctx context.Context, place, rate, key string) error {
	to, options, err := a.backupOptions(place, rate, key)
	if err != nil {
		return err
	}
	bar := a.newBar("reading", -1, true)
	began := time.Now()
	options.Progress = bar.add
	made, err := backup.Create(ctx, &cutCluster{app: a}, to, options)
	bar.finish()
	if err != nil {
		return fmt.Errorf("no backup was made: %w", err)
	}
	line := lineOf(made.Manifest)
	if a.settings.Output == "json" {
		line.Written = &made.Written
		return a.printJSON(line)
	}
	fmt.Fprintln(a.stdout, made.ID)
	a.note("%s records, %s, of which %s are new, in %.1f s", humanize.Comma(line.Records),
		humanize.IBytes(uint64(line.Bytes)), humanize.IBytes(uint64(made.Written)), time.Since(began).Seconds())
	return nil
}

func (a *app) listBackupsCommand() *cobra.Command {
	var from string
	cmd := &cobra.Command{
		Use:   "list --from DIR",
		Short: "List backups, oldest first",
		Long: `List backups, oldest first, and whose they are where there are those of several clusters. Where kvctl
backup follow has kept the changes since, UNTIL says up to which time they can be restored. -o json
prints an array of id, time, cluster_id, records, bytes, until and, of one that is damaged, problem.`,
		Args: arguments(),
		RunE: func(cmd *cobra.Command, _ []string) error { return a.listBackups(cmd.Context(), from) },
	}
	storageFlag(cmd, &from, "from")
	return cmd
}

func (a *app) listBackups(ctx context.Context, place string) error {
	from, err := a.openBackups(place)
	if err != nil {
		return err
	}
	ids, err := backup.IDs(ctx, from)
	if err != nil {
		return err
	}
	lines, clusters := []backupLine{}, make(map[string]map[string]time.Time)
	for _, id := range ids {
		line := backupLine{ID: id}
		m, err := backup.Load(ctx, from, id)
		if err == nil {
			line = lineOf(m)
			if clusters[m.ClusterID] == nil {
				if clusters[m.ClusterID], err = backup.Until(ctx, from, m.ClusterID); err != nil {
					return err
				}
			}
			line.Until = clusters[m.ClusterID][id]
		} else {
			line.Problem = err.Error()
		}
		lines = append(lines, line)
	}
	if a.settings.Output == "json" {
		return a.printJSON(lines)
	}
	return a.printBackups(lines, len(clusters) > 1)
}

func (a *app) printBackups(lines []backupLine, withCluster bool) error {
	header, rows := "ID\tRECORDS\tBYTES\tUNTIL\tPROBLEM", []string{}
	if withCluster {
		header = "ID\tCLUSTER\tRECORDS\tBYTES\tUNTIL\tPROBLEM"
	}
	for _, l := range lines {
		cells := []any{l.ID}
		if withCluster {
			cells = append(cells, cmp.Or(l.Cluster, "-"))
		}
		until := "-"
		if !l.Until.IsZero() {
			until = l.Until.Truncate(time.Second).Format(time.RFC3339)
		}
		if l.Problem == "" {
			cells = append(cells, l.Records, humanize.IBytes(uint64(l.Bytes)), until, "")
		} else {
			cells = append(cells, "-", "-", until, oneLine("", l.Problem))
		}
		rows = append(rows, fields(cells...))
	}
	return a.table(header, rows)
}

// findBackup opens the directory and the backup in it.
func (a *app) findBackup(ctx context.Context, place, id string) (backup.Storage, *backup.Manifest, error) {
	from, err := a.openBackups(place)
	if err != nil {
		return nil, nil, err
	}
	m, err := backup.Find(ctx, from, id)
	if several := (*backup.SeveralError)(nil); errors.As(err, &several) {
		return nil, nil, usageErrorf("name one with --id; kvctl backup list --from "+place+" shows all", "%s: %w", place, err)
	}
	if errors.Is(err, backup.ErrNone) || errors.Is(err, fs.ErrNotExist) {
		err = &commandError{code: exitNotFound, err: fmt.Errorf("%s: %w", place, err), hint: "kvctl backup list --from " + place + " shows them"}
	}
	return from, m, damageOf(err)
}

// damageOf gives damage an exit code of its own.
func damageOf(err error) error {
	if bad := (*backup.DamagedError)(nil); errors.As(err, &bad) {
		return &commandError{code: exitUnhealthy, err: fmt.Errorf("the backup is damaged: %w", err),
			hint: "take another backup (kvctl backup list); remove the damaged packs, which a new backup would use again, and then make one"}
	}
	return err
}

func (a *app) verifyBackupCommand() *cobra.Command {
	var from, id string
	var read bool
	cmd := &cobra.Command{
		Use:   "verify --from DIR",
		Short: "Look whether a backup is all there",
		Long: `Look whether a backup is all there, and the changes that follow it: every object, in its length. --read also
compares each byte with what was written, and so reads all of it. Exit code 9 says that it is
damaged; the message names each object that is. -o json prints what list does.`,
		Args: arguments(),
		RunE: func(cmd *cobra.Command, _ []string) error {
			storage, m, err := a.findBackup(cmd.Context(), from, id)
			if err != nil {
				return err
			}
			return a.verifyBackup(cmd.Context(), storage, m, read)
		},
	}
	storageFlag(cmd, &from, "from")
	chosenBackup(cmd, &id)
	cmd.Flags().BoolVar(&read, "read", false, "compare all bytes, not lengths only")
	return cmd
}

func (a *app) verifyBackup(ctx context.Context, from backup.Storage, m *backup.Manifest, read bool) error {
	all, until, err := backup.Followed(ctx, from, m)
	if all == nil {
		return err
	}
	stored, _ := all.Stored()
	bar := a.newBar("comparing", stored, true)
	err = errors.Join(err, all.Verify(ctx, from, read, bar.add))
	bar.finish()
	if err != nil {
		return damageOf(err)
	}
	line, followed := lineOf(m), ""
	if until.After(m.Time) {
		line.Until, followed = until, ", and all changes until "+until.Truncate(time.Second).Format(time.RFC3339)
	}
	if a.settings.Output == "json" {
		return a.printJSON(line)
	}
	a.note("%s is whole: %s records, %s%s", m.ID, humanize.Comma(line.Records), humanize.IBytes(uint64(line.Bytes)), followed)
	return nil
}
