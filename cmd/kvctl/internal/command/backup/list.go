package backup

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/dustin/go-humanize"
	"github.com/spf13/cobra"

	"github.com/ringfort/ringfort/cluster/backup"
	"github.com/ringfort/ringfort/cluster/backup/locations"
	"github.com/ringfort/ringfort/cluster/health"
	"github.com/ringfort/ringfort/cmd/kvctl/internal/cmdenv"
	"github.com/ringfort/ringfort/cmd/kvctl/internal/exit"
	"github.com/ringfort/ringfort/cmd/kvctl/internal/output"
	"github.com/ringfort/ringfort/cmd/kvctl/internal/shared/backups"
)

func listBackupsCommand(env *cmdenv.Env) *cobra.Command {
	var from string
	cmd := &cobra.Command{
		Use:   "list --from DIR",
		Short: "List backups, oldest first",
		Long: `List backups, oldest first. Every time from a backup to its UNTIL can be restored. PROBLEM names
missing, truncated and archived objects; kvctl backup verify also reads the data to find corruption.
CLUSTER is shown if there are several clusters, and KEY if any backup is encrypted. Each gap in the
recorded changes causes a warning, and so does a cluster that was replaced, was being restored, or has
ended its recording.

The exit code is 9 if the newest backup of a cluster, or the changes after it, have a problem or a
gap, or end during an unfinished restore. It is 3 if there is no backup.

-o json prints an array of id, time, cluster_id, records, bytes (of keys and values), until, to_keys
(if encrypted), access (whether it contains users and roles), problem (if it is not restorable),
changes_problem (if changes recorded after it are damaged), gap (with from and to, if the recording
has skipped times before the next backup) and successor_cluster_id (if a standby has replaced the cluster).`,
		RunE: func(cmd *cobra.Command, _ []string) error { return listBackups(cmd.Context(), env, from) },
	}
	storageFlag(cmd, &from, "from")
	return cmd
}

// backupLine is a backup in JSON.
type backupLine struct {
	ID             string              `json:"id"`
	Time           time.Time           `json:"time"`
	Cluster        string              `json:"cluster_id,omitempty"`
	Records        int64               `json:"records"`
	Bytes          int64               `json:"bytes"`
	EphemeralKeys  int64               `json:"ephemeral_keys,omitempty"`
	Written        *int64              `json:"written_bytes,omitempty"`
	ToKeys         []string            `json:"to_keys,omitempty"`
	Access         bool                `json:"access"`
	Until          time.Time           `json:"until,omitzero"`
	Problem        string              `json:"problem,omitempty"`
	ChangesProblem string              `json:"changes_problem,omitempty"`
	Gap            health.RecordingGap `json:"gap,omitzero"`
	Successor      string              `json:"successor_cluster_id,omitempty"`
}

func lineOf(m *backup.Manifest) backupLine {
	records, data, _ := m.Totals()
	line := backupLine{ID: m.ID, Time: m.Time, Cluster: m.ClusterID, Records: records, Bytes: data, Access: m.Access != nil}
	line.EphemeralKeys = m.EphemeralKeys()
	if m.ToKey != "" {
		line.ToKeys = strings.Split(m.ToKey, ",")
	}
	return line
}

func linesOf(entries []backup.Entry) []backupLine {
	lines := []backupLine{}
	for _, e := range entries {
		line := backupLine{ID: e.ID}
		if e.Manifest != nil {
			line = lineOf(e.Manifest)
		}
		line.Until, line.Problem, line.ChangesProblem = e.Until, firstDamage(e.Problem), firstDamage(e.ChangesProblem)
		line.Gap, line.Successor = health.RecordingGap(e.Gap), e.Successor
		lines = append(lines, line)
	}
	return lines
}

// until formats the end of the restorable range. It rounds down to a second if that is within the range.
func (l *backupLine) until() string {
	switch second := l.Until.Truncate(time.Second); {
	case second.After(l.Time):
		return second.Format(time.RFC3339)
	case l.Until.After(l.Time):
		return l.Until.Format(time.RFC3339Nano)
	}
	return "-"
}

// firstDamage shortens an error that names one object per line.
func firstDamage(err error) string {
	if err == nil {
		return ""
	}
	objects, first := backup.FirstDamage(err)
	if objects == 1 {
		return first.Error()
	}
	return fmt.Sprintf("%s (and %d more)", first, objects-1)
}

func noBackups(place string) error {
	return &exit.Error{Code: exit.NotFound, Err: fmt.Errorf("no backups in %s", place), Hint: "check the path; kvctl backup create makes the first backup"}
}

func listBackups(ctx context.Context, env *cmdenv.Env, place string) error {
	from, err := backups.OpenLocation(env.Getenv, place)
	if err != nil {
		return err
	}
	catalog, err := backup.OpenCatalog(backups.WithProgress(ctx, env.Out), from)
	if err != nil {
		return err
	}
	if catalog.Empty() && strings.HasPrefix(place, locations.S3Scheme) { // the equivalent of a missing directory
		return noBackups(place)
	}
	defer backups.Warn(env.Out, catalog.ReadFates(ctx))
	if err := catalog.Inspect(ctx, catalog.Packs(catalog.Newest())); err != nil {
		return err
	}
	entries := catalog.Entries()
	defer warnOfGaps(env.Out, entries)
	if env.Out.Format == "json" {
		err = env.Out.JSON(linesOf(entries))
	} else {
		err = printBackups(env.Out, linesOf(entries))
	}
	switch {
	case err != nil:
		return err
	case len(entries) == 0:
		return noBackups(place)
	}
	return checkLatest(catalog, catalog.Newest())
}

// checkLatest fails unless a restore without --at and --id would succeed from each of the newest backups.
func checkLatest(catalog *backup.Catalog, newest []backup.Entry) error {
	for _, e := range newest {
		err := catalog.CheckLatest(e)
		if _, gap := errors.AsType[*backup.GapError](err); gap {
			return &exit.Error{Code: exit.Unhealthy, Err: fmt.Errorf("there is a gap after the newest backup, %s: %w", e.ID, err),
				Hint: "create a new backup, or wait for the one that a running recording creates"}
		}
		if err != nil {
			_, first := backup.FirstDamage(err)
			return backups.ExplainDamage(fmt.Errorf("%s: %w", e.ID, first))
		}
		if restoring := catalog.Fate(e.Manifest.ClusterID).Restoring; restoring != "" {
			return &exit.Error{Code: exit.Unhealthy,
				Err:  fmt.Errorf("the latest state after backup %s cannot be restored, because its cluster had only a part of backup %s", e.ID, restoring),
				Hint: "complete or abandon that restore; --at and --id still restore the states before it"}
		}
	}
	return nil
}

func warnOfGaps(out *output.Printer, entries []backup.Entry) {
	for _, e := range entries {
		if !e.Gap.From.IsZero() {
			out.Note("warning: the changes after backup %s have a gap: times %s cannot be restored", e.ID, health.RecordingGap(e.Gap))
		}
	}
}

func printBackups(out *output.Printer, lines []backupLine) error {
	clusters, encrypted := make(map[string]bool), false
	for _, l := range lines {
		clusters[l.Cluster], encrypted = true, encrypted || len(l.ToKeys) > 0
	}
	delete(clusters, "")
	row := func(id, cluster, records, size, until, key, problem string) string {
		cells := []any{id}
		if len(clusters) > 1 {
			cells = append(cells, cluster)
		}
		if cells = append(cells, records, size, until); encrypted {
			cells = append(cells, key)
		}
		return output.Fields(append(cells, problem)...)
	}
	var rows []string
	for _, l := range lines {
		records, size, key, problem := fmt.Sprint(l.Records), humanize.IBytes(uint64(l.Bytes)), "-", ""
		if !l.Time.IsZero() {
			key = cmp.Or(backup.AbbreviateKeys(strings.Join(l.ToKeys, ","), 16), "unencrypted")
		}
		if l.Problem != "" {
			records, size, problem = "-", "-", output.OneLine("", "not restorable: "+l.Problem)
		} else if l.ChangesProblem != "" {
			problem = output.OneLine("", "later changes: "+l.ChangesProblem)
		}
		rows = append(rows, row(l.ID, cmp.Or(l.Cluster, "-"), records, size, l.until(), key, problem))
	}
	return out.Table(row("ID", "CLUSTER", "RECORDS", "BYTES", "UNTIL", "KEY", "PROBLEM"), rows)
}
