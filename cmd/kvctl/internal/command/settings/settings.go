package settings

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/spf13/cobra"

	adminv1 "github.com/ringfort/ringfort/api/admin/v1"
	"github.com/ringfort/ringfort/cmd/kvctl/internal/cmdenv"
	"github.com/ringfort/ringfort/cmd/kvctl/internal/cmdline"
	"github.com/ringfort/ringfort/cmd/kvctl/internal/exit"
	"github.com/ringfort/ringfort/cmd/kvctl/internal/output"
	"github.com/ringfort/ringfort/cmd/kvctl/internal/shared/clusterops"
)

const settingJSONHelp = `name, description, default, cluster_value (null if it is not set), nodes (id, name, value and source)`

// Command returns kvctl settings.
func Command(env *cmdenv.Env) *cobra.Command {
	list := &cobra.Command{
		Use:   "list",
		Short: "Show the value and the source of each setting on every node",
		Long: `Show the value that each node uses for every cluster setting, and the source that wins: cluster
(kvctl settings set), flag, environment, file or default. It works without a quorum.

-o json prints settings and missing (the nodes that did not answer). Each setting has
` + settingJSONHelp + `.
Exit code 5 means that a node did not answer; the others are still shown.`,
		Example: "  kvctl settings list",
		RunE:    func(cmd *cobra.Command, _ []string) error { return showSettings(cmd.Context(), env) },
	}
	get := &cobra.Command{
		Use:   "get NAME",
		Short: "Print the value of a setting",
		Long: `Print the value that the nodes use. If they differ, print a table instead and exit with 4.
Nodes that do not answer are named in a warning.

-o json prints missing (the nodes that did not answer) and
` + settingJSONHelp + `.`,
		Example: "  kvctl settings get repair-after",
		Args:    cmdline.Arguments("NAME"),
		RunE:    func(cmd *cobra.Command, args []string) error { return showSetting(cmd.Context(), env, args[0]) },
	}
	set := &cobra.Command{
		Use:   "set NAME VALUE",
		Short: "Change a setting on all nodes, without a restart",
		Long: `Store a value for the whole cluster. It overrides the kvnode flag of the same name, and has the same
syntax and bounds. The command returns when the running nodes have applied it. A node that is down is
named in a warning and applies it when it returns. It needs the operate permission.

-o json prints previous and the fields of kvctl settings get. Exit code 2 means that the name or the
value is invalid, and that nothing has changed.`,
		Example: "  kvctl settings set repair-after 30m\n  kvctl settings set max-value-bytes 4MiB\n  kvctl settings set balance off",
		Args:    cmdline.Arguments("NAME", "VALUE"),
		RunE: func(cmd *cobra.Command, args []string) error {
			return changeSetting(cmd.Context(), env, &adminv1.SetSettingRequest{Name: args[0], Value: args[1]})
		},
	}
	reset := &cobra.Command{
		Use:        "reset NAME",
		SuggestFor: []string{"unset", "delete", "remove"},
		Short:      "Return each node to its own value of a setting",
		Long: `Remove the cluster's value, so that each node uses its own flag, environment variable, configuration
file or default again. The output and the exit codes are those of kvctl settings set.`,
		Example: "  kvctl settings reset balance",
		Args:    cmdline.Arguments("NAME"),
		RunE: func(cmd *cobra.Command, args []string) error {
			return changeSetting(cmd.Context(), env, &adminv1.SetSettingRequest{Name: args[0], Remove: true})
		},
	}
	return cmdline.Parent(&cobra.Command{Use: "settings", SuggestFor: []string{"config"}, Short: "Show and change cluster settings without a restart"}, list, get, set, reset)
}

func showSettings(ctx context.Context, env *cmdenv.Env) error {
	report, err := clusterops.ListSettings(ctx, env, "")
	if err != nil {
		return err
	}
	missing := report.GetMissing()
	if env.Out.WantsJSON() {
		var settings []output.Object
		for _, s := range report.GetSettings() {
			settings = append(settings, settingJSON(s))
		}
		err = env.Out.JSON(output.Object{{"settings", settings}, output.MissingNodesJSON(missing)})
	} else {
		err = printSettings(env.Out, len(missing) == 0, report.GetSettings()...)
	}
	if err != nil || len(missing) == 0 {
		return err
	}
	return &exit.Error{
		Code: exit.Unavailable, Err: errors.New(strings.Join(output.Strings(missing, settingsUnknown), "\n")),
		Hint: "kvctl cluster status shows which nodes are reachable",
	}
}

func showSetting(ctx context.Context, env *cmdenv.Env, name string) error {
	if name == "" {
		return exit.Usagef("kvctl settings list shows all settings", "NAME is empty")
	}
	report, err := clusterops.ListSettings(ctx, env, name)
	if err != nil {
		return err
	}
	for _, n := range report.GetMissing() {
		env.Out.Note("warning: %s", settingsUnknown(n))
	}
	s := report.GetSettings()[0]
	values := slices.Compact(output.Strings(s.GetNodes(), (*adminv1.NodeSetting).GetValue))
	if env.Out.WantsJSON() || len(values) == 1 {
		err = env.Out.Result(append(settingJSON(s), output.MissingNodesJSON(report.GetMissing())), values[0])
	} else {
		err = printSettings(env.Out, false, s)
	}
	if err != nil || len(values) == 1 {
		return err
	}
	hint := "kvctl settings set " + name + " VALUE gives them all one value"
	if s.GetClusterValue() != "" {
		hint = "the cluster's value is " + s.GetClusterValue() + "; a node with another one is cut off or runs with --ignore-cluster-settings"
	}
	return &exit.Error{Code: exit.Conflict, Err: fmt.Errorf("the nodes use different values for %s", name), Hint: hint}
}

func changeSetting(ctx context.Context, env *cmdenv.Env, req *adminv1.SetSettingRequest) error {
	set, err := clusterops.StoreSetting(ctx, env, req)
	if err != nil {
		return err
	}
	if n, err := strconv.Atoi(req.GetValue()); err == nil && req.GetName() == "max-value-bytes" && n < 1024 {
		env.Out.Note("warning: values above %d bytes are now rejected; for another unit, write for example 4MiB", n)
	}
	if env.Out.WantsJSON() {
		return output.Applied(env.Out.JSON(append(settingJSON(set.GetSetting()), output.Member{"previous", nullIfEmpty(set.GetPrevious())}, output.MissingNodesJSON(set.GetMissing()))))
	}
	return output.Applied(printSettings(env.Out, len(set.GetMissing()) == 0, set.GetSetting()))
}

// printSettings prints one row for each group of nodes that agree. complete says that all answered.
func printSettings(out *output.Printer, complete bool, settings ...*adminv1.Setting) error {
	var rows []string
	for _, s := range settings {
		var groups []string
		nodes := make(map[string][]string)
		for _, n := range s.GetNodes() {
			group := output.Fields(s.GetName(), n.GetValue(), n.GetSource())
			if nodes[group] == nil {
				groups = append(groups, group)
			}
			nodes[group] = append(nodes[group], output.NodeLabel(n.GetNodeName(), n.GetNodeId()))
		}
		for _, group := range groups {
			if complete && len(groups) == 1 {
				nodes[group] = []string{"all"}
			}
			rows = append(rows, group+"\t"+strings.Join(nodes[group], ", "))
		}
	}
	return out.Table("NAME\tVALUE\tSOURCE\tNODES", rows)
}

func settingsUnknown(n *adminv1.MissingNode) string {
	return fmt.Sprintf("the settings of %s are not included: %s", output.NodeLabel(n.GetName(), n.GetNodeId()), n.GetReason())
}

func settingJSON(s *adminv1.Setting) output.Object {
	var nodes []output.Object
	for _, n := range s.GetNodes() {
		nodes = append(nodes, output.Object{{"id", n.GetNodeId()}, {"name", n.GetNodeName()}, {"value", n.GetValue()}, {"source", n.GetSource()}})
	}
	return output.Object{
		{"name", s.GetName()}, {"description", s.GetDescription()}, {"default", s.GetDefaultValue()},
		{"cluster_value", nullIfEmpty(s.GetClusterValue())}, {"nodes", nodes},
	}
}

func nullIfEmpty(text string) any {
	if text == "" {
		return nil
	}
	return text
}
