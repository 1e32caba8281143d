package keys

import (
	"cmp"
	"fmt"
	"strconv"
	"time"

	"github.com/spf13/cobra"

	adminv1 "github.com/ringfort/ringfort/api/admin/v1"
	"github.com/ringfort/ringfort/cluster/health"
	"github.com/ringfort/ringfort/cmd/kvctl/internal/admin"
	"github.com/ringfort/ringfort/cmd/kvctl/internal/cmdenv"
	"github.com/ringfort/ringfort/cmd/kvctl/internal/cmdline"
	"github.com/ringfort/ringfort/cmd/kvctl/internal/output"
	"github.com/ringfort/ringfort/internal/database"
)

// JobCommand returns the commands for the jobs that delete-range starts.
func JobCommand(env *cmdenv.Env) *cobra.Command {
	return cmdline.Parent(&cobra.Command{
		Use:   "job",
		Short: "List, await and cancel range deletes",
		Long: `Manage the jobs that kvctl delete-range starts. Users have access to their own jobs, and those with
the operate permission to all.`,
	}, jobListCommand(env), jobWaitCommand(env), jobCancelCommand(env))
}

// listedJob is a job with its keys, if the user may see them.
type listedJob struct {
	health.DeleteJob
	Range output.Object `json:"range,omitempty"`
}

func jobListCommand(env *cmdenv.Env) *cobra.Command {
	return &cobra.Command{
		Use:     "list",
		Short:   "List the running and recent jobs",
		Long:    `List the running jobs and up to 64 that have ended, oldest first. The progress is counted in slots.`,
		Example: `  kvctl job list`,
		RunE: func(cmd *cobra.Command, _ []string) error {
			return withJobs(env, func(j *jobClient) error {
				found, err := callJob(cmd.Context(), j, admin.Conn.ListDeleteJobs, &adminv1.ListDeleteJobsRequest{ClusterId: env.Cluster.Target.ClusterID})
				if err != nil {
					return err
				}
				return printJobs(env.Out, found.Jobs)
			})
		},
	}
}

func printJobs(out *output.Printer, jobs []*adminv1.DeleteJob) error {
	listed, rows := []listedJob{}, []string{}
	for _, job := range jobs {
		j, keys := listedJob{DeleteJob: health.DeleteJobOf(job)}, "-"
		if spec := job.Spec; spec != nil {
			var plain output.Coding
			j.Range = output.Object{{"database", spec.Database}, plain.Field("from", string(spec.From)), plain.Field("to", string(spec.To))}
			keys = describeRange(string(spec.From), string(spec.To))
		}
		listed = append(listed, j)
		rows = append(rows, output.Fields(j.ID, j.Started.Format(time.RFC3339), cmp.Or(j.User, "-"), cmp.Or(job.Spec.GetDatabase(), "-"), keys,
			j.State, fmt.Sprint(j.Percent, "%"), j.Count(), j.Note))
	}
	if out.WantsJSON() {
		return out.JSON(listed)
	}
	return out.Table("ID\tSTARTED\tUSER\tDATABASE\tKEYS\tSTATE\tPROGRESS\tDELETED\tNOTE", rows)
}

func describeRange(from, to string) string {
	switch {
	case from == "" && to == "":
		return "all"
	case to == "":
		return "from " + strconv.Quote(from)
	case to == database.PrefixEnd(from):
		return "prefix " + strconv.Quote(from)
	}
	return fmt.Sprintf("from %q to %q", from, to)
}

func jobWaitCommand(env *cmdenv.Env) *cobra.Command {
	return &cobra.Command{
		Use:   "wait ID",
		Short: "Wait until a job has ended",
		Long: `Wait for a job, and print how many keys it has deleted. The exit code is 4 if it was canceled or is
unknown. An interrupt ends only the wait.`,
		Example:     `  kvctl job wait "$(kvctl delete-range logs/ --yes --detach)"`,
		Args:        cmdline.Arguments("ID"),
		Annotations: map[string]string{cmdline.Outputs: cmdline.ObjectOutputs},
		RunE: func(cmd *cobra.Command, args []string) error {
			return withJobs(env, func(j *jobClient) error {
				job, err := callJob(cmd.Context(), j, admin.Conn.AwaitDeleteJob, j.request(args[0]))
				if err != nil {
					return err
				}
				job, err = j.await(cmd.Context(), job)
				if err := j.conclude(job, err); err != nil {
					return err
				}
				return printDeleted(env.Out, job)
			})
		},
	}
}

func jobCancelCommand(env *cmdenv.Env) *cobra.Command {
	return &cobra.Command{
		Use:     "cancel ID",
		Short:   "Stop a job",
		Long:    `Stop a job unless it has already ended, and print its final state. Deleted keys do not return.`,
		Example: `  kvctl job cancel 4kq2m7xw5rtb`,
		Args:    cmdline.Arguments("ID"),
		RunE: func(cmd *cobra.Command, args []string) error {
			return withJobs(env, func(j *jobClient) error {
				job, err := callJob(cmd.Context(), j, admin.Conn.CancelDeleteJob, j.request(args[0]))
				if err != nil {
					return err
				}
				ended := health.DeleteJobOf(job)
				return output.Applied(env.Out.Result(ended, ended.String()))
			})
		},
	}
}
