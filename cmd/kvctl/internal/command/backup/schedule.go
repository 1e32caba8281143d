package backup

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math"
	"slices"
	"strings"
	"time"

	"github.com/dustin/go-humanize"
	"github.com/dustin/go-humanize/english"
	"github.com/spf13/cobra"

	adminv1 "github.com/ringfort/ringfort/api/admin/v1"
	"github.com/ringfort/ringfort/cluster/backup"
	"github.com/ringfort/ringfort/cluster/health"
	"github.com/ringfort/ringfort/cmd/kvctl/internal/admin"
	"github.com/ringfort/ringfort/cmd/kvctl/internal/cmdenv"
	"github.com/ringfort/ringfort/cmd/kvctl/internal/cmdline"
	"github.com/ringfort/ringfort/cmd/kvctl/internal/exit"
	"github.com/ringfort/ringfort/cmd/kvctl/internal/output"
	"github.com/ringfort/ringfort/cmd/kvctl/internal/shared/backups"
	"github.com/ringfort/ringfort/internal/kverr"
	"github.com/ringfort/ringfort/internal/text/durations"
	"github.com/ringfort/ringfort/shardmap"
)

// scheduleTimeout allows all nodes to check a slow location.
const scheduleTimeout = time.Minute

func scheduleCommand(env *cmdenv.Env) *cobra.Command {
	return cmdline.Parent(&cobra.Command{Use: "schedule", Short: "Let the cluster back itself up regularly"},
		setScheduleCommand(env), showScheduleCommand(env), removeScheduleCommand(env))
}

type scheduleFlags struct {
	to, every, keep, rate string
	continuous            bool
	changesEvery          time.Duration
}

func setScheduleCommand(env *cmdenv.Env) *cobra.Command {
	var f scheduleFlags
	cmd := &cobra.Command{
		Use:   "set --to LOCATION --every 1h --keep 30d",
		Short: "Create or change the backup schedule",
		Long: `Create or change the cluster's backup schedule. A flag that you omit keeps its present value, so only
a new schedule needs --to. To return to a default, pass --keep forever, --rate default,
--continuous=false or --changes-every 0.

One node at a time runs the schedule, and another takes over if that node fails. In a new location,
the first backup starts at once. Otherwise the next one starts when it is due; kvctl backup schedule
show reports it.

Every node writes its own part of a backup. The default rate applies to each node separately, whereas
a --rate that you pass limits all nodes together.

LOCATION is s3://BUCKET/PATH, or the absolute path of a directory that all nodes share. The schedule
is refused if a node cannot use it. The nodes take credentials from their own environment, using the
same variables as kvctl backup create, and encrypt for the age public keys in RINGFORT_BACKUP_TO_KEY.
Without that variable, they choose the keys as kvctl backup create does.

--keep 30d keeps everything that is needed to restore any backup or time of the last 30 days. Older
scheduled backups of this cluster are deleted, except for the last restorable one.

It needs the grant permission.`,
		Example: `  kvctl backup schedule set --to s3://backups/shop --every 1h --keep 30d --continuous`,
		RunE: func(cmd *cobra.Command, _ []string) error {
			return setSchedule(cmd.Context(), env, f, cmd.Flags().Changed)
		},
	}
	locationFlag(cmd, &f.to, "to")
	rateFlag(cmd, &f.rate)
	cmd.Flags().StringVar(&f.every, "every", "1h", "time between backups, such as 15m, 6h or 1d")
	cmd.Flags().StringVar(&f.keep, "keep", "", "how long backups stay restorable, such as 36h, 30d or 8w (default forever)")
	cmd.Flags().BoolVar(&f.continuous, "continuous", false, "also record every change, for point-in-time recovery")
	cmdline.DurationVar(cmd.Flags(), &f.changesEvery, "changes-every", 0, "how often the recorded changes are saved, from 1s for a standby to 1m (default 1m)")
	return cmd
}

// apply returns the schedule that the given flags make of the previous one, which has no location if there
// is none.
func (f scheduleFlags) apply(previous health.Backups, given func(flag string) bool) (_ *adminv1.BackupSchedule, err error) {
	micros := func(seconds float64) int64 { return int64(math.Round(seconds * 1e6)) }
	s := &adminv1.BackupSchedule{
		Location: cmp.Or(f.to, previous.Location), EveryUs: micros(previous.Every), KeepUs: micros(previous.Keep), Continuous: previous.Continuous,
		ChangesEveryUs: micros(previous.ChangesEvery), Rate: previous.Rate, RatePerNode: previous.RatePerNode,
	}
	isNew := previous.Location == ""
	if isNew || given("every") {
		every, err := durations.Parse(f.every)
		if err != nil {
			return nil, exit.Usagef("", "--every: %q is not a duration such as 15m, 6h or 1d", f.every)
		}
		s.EveryUs = every.Microseconds()
	}
	if given("keep") {
		if s.KeepUs, err = parseRetention(f.keep); err != nil {
			return nil, err
		}
	}
	if given("continuous") {
		s.Continuous = f.continuous
	}
	if given("changes-every") || !s.Continuous {
		s.ChangesEveryUs = f.changesEvery.Microseconds()
	}
	if isNew || given("rate") {
		s.RatePerNode = !given("rate") || f.rate == "default"
		if s.RatePerNode {
			f.rate = defaultRate
		}
		s.Rate, err = backups.ParseRate(f.rate)
	}
	return s, err
}

// parseRetention returns the microseconds of --keep, or 0 if nothing is to be removed.
func parseRetention(text string) (int64, error) {
	if text == "" || text == "forever" {
		return 0, nil
	}
	keep, err := backup.ParseWithin(text)
	if err != nil {
		return 0, exit.Usagef("", "--keep: %w", err)
	}
	return keep.Microseconds(), nil
}

// nextSchedule validates the flags before it asks the cluster, and the result before a secret in its
// location could leave this machine.
func nextSchedule(ctx context.Context, env *cmdenv.Env, f scheduleFlags, given func(string) bool) (s *adminv1.BackupSchedule, previous health.Backups, _ error) {
	if _, err := f.apply(previous, given); err != nil {
		return nil, previous, err
	}
	if err := backup.CheckScheduleLocation(f.to); f.to != "" && err != nil {
		return nil, previous, exit.Usagef("", "%w", err)
	}
	// Any other node may have an outdated copy, whose values would come back.
	status, err := admin.Call(ctx, env.SystemLeader(env.TimeoutOr(scheduleTimeout)), admin.Conn.ClusterStatus, &adminv1.ClusterStatusRequest{})
	if err != nil {
		return nil, previous, err
	}
	if current := admin.Diagnose(status).Backups; current != nil {
		previous = *current
	} else if f.to == "" {
		return nil, previous, exit.Usagef("specify a directory or s3://BUCKET/PATH", "--to is required, because %w", errNoSchedule)
	}
	if s, err = f.apply(previous, given); err != nil {
		return nil, previous, err
	}
	if err := backup.CheckSchedule(s); err != nil {
		return nil, previous, exit.Usagef("", "%w", err)
	}
	return s, previous, nil
}

func setSchedule(ctx context.Context, env *cmdenv.Env, f scheduleFlags, given func(flag string) bool) error {
	s, previous, err := nextSchedule(ctx, env, f, given)
	if err != nil {
		return err
	}
	request := &adminv1.SetBackupScheduleRequest{Schedule: s}
	done, err := admin.Call(ctx, env.SystemLeader(env.TimeoutOr(scheduleTimeout)), admin.Conn.SetBackupSchedule, request)
	if err != nil {
		return err
	}
	for _, node := range done.GetUnchecked() {
		env.Out.Note("warning: %s did not answer; it will check the location when it returns", node)
	}
	if previous.ChangesEvery != 0 && previous.Location != s.GetLocation() {
		env.Out.Note("warning: a standby of %s gets no more changes; run kvctl standby reload there with the new location", previous.Location)
	}
	inherited := previous.Location == s.GetLocation() && previous.Last != nil && previous.Last.Encrypted
	if !done.GetEncrypted() && !inherited {
		env.Out.Note("backups will not be encrypted, because the nodes have no RINGFORT_BACKUP_TO_KEY (a location that this cluster already encrypts keeps its key)")
	}
	if s.GetKeepUs() == 0 {
		env.Out.Note("without --keep, no backup is ever removed")
	} else if !given("keep") {
		env.Out.Note("backups are still removed after %s; --keep forever ends that", output.Period(previous.Keep))
	}
	return env.Out.Result(output.Object{{"location", s.GetLocation()}, {"unchecked", append([]string{}, done.GetUnchecked()...)}},
		fmt.Sprintf("the cluster backs up to %s every %s; kvctl backup schedule show reports the progress", s.GetLocation(), output.Period(float64(s.GetEveryUs())/1e6)))
}

func removeScheduleCommand(env *cmdenv.Env) *cobra.Command {
	request := new(adminv1.RemoveBackupScheduleRequest)
	cmd := &cobra.Command{
		Use:   "remove",
		Short: "Stop scheduled backups and their pruning",
		Long: `Remove the backup schedule, and interrupt its backup if one is in progress. Finished backups stay
in their location. It needs the grant permission.

After a continuous schedule, the cluster keeps looking in its location for a promoted standby, so that
it stops if it is replaced. --forget ends that, also after the schedule has been removed.`,
		Example: `  kvctl backup schedule remove`,
		RunE:    func(cmd *cobra.Command, _ []string) error { return removeSchedule(cmd.Context(), env, request) },
	}
	cmd.Flags().BoolVar(&request.Forget, "forget", false, "stop looking for a promoted standby in this location and earlier ones")
	return cmd
}

func removeSchedule(ctx context.Context, env *cmdenv.Env, request *adminv1.RemoveBackupScheduleRequest) error {
	done, err := admin.Call(ctx, env.SystemLeader(env.TimeoutOr(scheduleTimeout)), admin.Conn.RemoveBackupSchedule, request)
	if err != nil {
		return err
	}
	if watched := done.GetWatchedLocations(); len(watched) > 0 {
		env.Out.Note("the cluster keeps looking for a promoted standby in %s; if it has no standby, repeat the command with --forget", strings.Join(watched, ", "))
	}
	text := errNoSchedule.Error()
	if s := done.GetRemoved(); s != nil {
		text = "the backup schedule was removed; its backups remain in " + s.GetLocation()
	}
	return env.Out.Result(output.Object{{"removed", done.GetRemoved() != nil}}, text)
}

var errNoSchedule = errors.New("the cluster has no backup schedule")

func showScheduleCommand(env *cmdenv.Env) *cobra.Command {
	return &cobra.Command{
		Use:   "show",
		Short: "Show the backup schedule and its last backup",
		Long: `Show the backup schedule, the node that runs it, its last restorable backup and any warnings.
The exit code is 3 if there is no schedule. It is 9 until the first backup is complete, while backups or
the recording of changes fail, if a backup is overdue, and if the schedule has stopped because the
cluster was replaced.`,
		Example: `  kvctl backup schedule show`,
		RunE: func(cmd *cobra.Command, _ []string) error {
			status, err := env.Cluster.Status(cmd.Context())
			if err != nil {
				return err
			}
			if status.Backups == nil && len(status.Shards) == 0 {
				return kverr.New(kverr.Unavailable, "no endpoint belongs to a formed cluster, so the schedule is unknown: see kvctl cluster status")
			}
			if status.Backups == nil {
				return &exit.Error{Code: exit.NotFound, Err: errNoSchedule, Hint: "create one with kvctl backup schedule set"}
			}
			if status.Backups.Lost {
				loss := status.Backups.Warnings[0]
				return &exit.Error{Code: exit.NotFound, Err: fmt.Errorf("%w: %s", errNoSchedule, loss.What), Hint: loss.Hint}
			}
			if err := env.Out.Result(status.Backups, describeSchedule(status.Backups, status.Shard(uint64(shardmap.SystemShard)))); err != nil {
				return err
			}
			if problem := scheduleProblem(status.Backups); problem != "" {
				return &exit.Error{Code: exit.Unhealthy, Err: errors.New("the backup schedule " + problem)}
			}
			return nil
		},
	}
}

// scheduleProblem returns "" if a schedule has a recent, restorable backup and is able to make the next one.
func scheduleProblem(b *health.Backups) string {
	unusable := slices.ContainsFunc(b.Warnings, func(p health.Problem) bool { return p.Code == health.BackupLocationUnusable })
	switch {
	case b.Stopped:
		return "has stopped"
	case b.Failing:
		return "is failing"
	case unusable && b.Runner == nil:
		return "has no node that can use its location"
	case b.Last == nil:
		return "has no restorable backup yet"
	case b.Age > b.MaxAge:
		return "is overdue"
	}
	return ""
}

// describeSchedule formats a schedule. The system shard, which may be nil, stores its progress. Without
// a leader there, the nodes report their own copies, which may be old.
func describeSchedule(b *health.Backups, system *health.Shard) string {
	keep, rate, runner, changes := "forever", "unlimited", "no node at present", "not recorded"
	if b.Keep > 0 {
		keep = output.Period(b.Keep)
	}
	if b.Rate > 0 {
		rate = humanize.IBytes(uint64(b.Rate)) + "/s"
	}
	if b.RatePerNode {
		rate += " per node"
	}
	if b.Runner != nil {
		if runner = b.Runner.Label(); !b.RunningSince.IsZero() {
			runner += ", backing up since " + b.RunningSince.Format(time.RFC3339)
		}
		if b.RunningBytes > 0 {
			runner += " (" + humanize.IBytes(uint64(b.RunningBytes)) + " read)"
		}
	}
	var unknown string
	if b.Unknown() {
		unknown = "unknown while the location is unusable"
	} else if b.Stopped {
		unknown = "unknown (see kvctl backup list)"
	} else if system != nil && system.Leader == nil {
		unknown = "unknown while the system shard has no leader"
	}
	last := cmp.Or(unknown, "none")
	if l := b.Last; l != nil {
		encryption := "not encrypted"
		if l.Encrypted {
			encryption = "encrypted"
		}
		last = fmt.Sprintf("%s (%s old, %s %s, %s, %s)", l.ID, output.Period(b.Age), humanize.Comma(l.Records),
			english.PluralWord(int(l.Records), "record", ""), humanize.IBytes(uint64(l.Bytes)), encryption)
	}
	if b.Continuous {
		if changes = cmp.Or(unknown, "none recorded yet"); !b.ChangesUntil.IsZero() {
			changes = "recorded until " + b.ChangesUntil.Format(time.RFC3339)
		}
		if b.Stopped {
			changes += ", stopped"
		} else if b.ChangesEvery != 0 {
			changes += ", saved every " + output.Period(b.ChangesEvery)
		}
		for _, gap := range b.Gaps {
			changes += "\ngap          " + gap.String()
		}
	}
	return strings.Join(append([]string{
		"location     " + b.Location,
		"every        " + output.Period(b.Every),
		"keep         " + keep,
		"rate         " + rate,
		"run by       " + runner,
		"last backup  " + last,
		"changes      " + changes,
	}, output.WarningLines(b.Warnings)...), "\n")
}
