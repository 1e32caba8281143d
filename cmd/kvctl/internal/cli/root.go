package cli

import (
	"cmp"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"slices"
	"strings"
	"time"

	"github.com/dustin/go-humanize/english"
	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/ringfort/ringfort/cluster/local"
	"github.com/ringfort/ringfort/cmd/kvctl/internal/config"
	"github.com/ringfort/ringfort/internal/certs"
	"github.com/ringfort/ringfort/internal/version"
)

// flagValues is where cobra puts the flags that all verbs share.
type flagValues struct {
	endpoints []string
	context   string
	tlsCA     string
	tokenFile string
	certs     string
	timeout   time.Duration
	output    string
	database  databaseFlag
}

// The values of needsTarget.
const (
	required = "required" // the default for kvctl's own commands
	optional = "optional"
	never    = "never"
)

// Annotations of commands.
const (
	needsTarget = "target"  // whether the endpoints and credentials of a cluster must be known
	outputs     = "outputs" // what -o takes, separated by spaces; "table json" if absent
)

// allOutputs is for verbs that print lines of fields: raw has no header, no
// rounding and tabs between.
const allOutputs = "table json raw"

func rootCommand(env *Env) *cobra.Command {
	root := &cobra.Command{
		Use:   "kvctl",
		Short: "Use and administer a Ringfort cluster",
		Long: `kvctl reads and writes the keys of a Ringfort cluster, administers clusters, and runs local
clusters for development and testing.

To get started:
  kvctl local up            start a three-node cluster on this machine
  kvctl put hello world
  kvctl get hello`,
		Version:       version.String(),
		SilenceErrors: true, SilenceUsage: true,
	}
	env.bind(root)
	root.SetVersionTemplate(versionText() + "\n")
	root.CompletionOptions.DisableDefaultCmd = true
	root.SetFlagErrorFunc(flagError)

	root.AddGroup(
		&cobra.Group{ID: "data", Title: "Data commands:"},
		&cobra.Group{ID: "clusters", Title: "Cluster commands:"},
		&cobra.Group{ID: "other", Title: "Other commands:"},
	)
	root.SetHelpCommandGroupID("other")
	group := func(id string, cmds ...*cobra.Command) {
		for _, cmd := range cmds {
			cmd.GroupID = id
			root.AddCommand(cmd)
		}
	}
	group("data", env.inDatabase(keyCommands(env)...)...)
	group("data", env.inDatabase(lockCommand(env), locateCommand(env))...)
	group("data", exportCommand(env), importCommand(env))
	group("clusters", clusterCommand(env), nodeGroupCommand(env), shardCommand(env), settingsCommand(env), backupCommand(env))
	group("clusters", topCommand(env), cacheCommand(env), slowlogCommand(env), clientsCommand(env))
	group("clusters", accessCommand(env), userCommand(env), roleCommand(env))
	group("clusters", offline(certCommand(env)), offline(localCommand(env)))
	group("other", debugCommand(env), benchCommand(env), offline(tortureCommand(env)))
	group("other", offline(completionCommand(env)), versionCommand(env))
	root.AddCommand( // without a Run a command is a help topic: kvctl help exit-codes
		&cobra.Command{Use: "exit-codes", Short: "Exit codes and their meanings", Long: exitCodesHelp},
		&cobra.Command{Use: "environment", Short: "Environment variables, contexts, credentials and timeouts", Long: environmentHelp},
	)
	parent(root)
	setDefaults(root)
	strictHelp(root)
	return root
}

// bind gives root the streams and the global flags, and resolves the flags before a command runs.
func (e *Env) bind(root *cobra.Command) {
	root.PersistentPreRunE = e.prepare
	root.SetIn(e.stdin)
	root.SetOut(e.out.stdout)
	root.SetErr(e.out.stderr)
	f := root.PersistentFlags()
	f.StringSliceVar(&e.flags.endpoints, "endpoints", nil, "gRPC addresses of one or more nodes, as host:port,… ($"+config.EnvEndpoints+")")
	f.StringVar(&e.flags.context, "context", "", "name of the context to use from the context file ($"+config.EnvContext+")")
	f.StringVar(&e.flags.certs, "certs", "",
		"user certificate directory for mutual TLS, created by kvctl cert ($"+config.EnvCerts+")")
	f.StringVar(&e.flags.tlsCA, "tls-ca", "",
		"use TLS and verify the nodes against this CA: a PEM file, or system ($"+config.EnvTLSCA+")")
	f.StringVar(&e.flags.tokenFile, "token-file", "",
		"file that contains an access token, created by kvctl user token ($"+config.EnvTokenFile+")")
	durationVar(f, &e.flags.timeout, "timeout", config.DefaultTimeout,
		"time limit per operation; kvctl help environment lists the commands with longer defaults ($"+config.EnvTimeout+")")
	f.StringVarP(&e.flags.output, "output", "o", config.DefaultOutput, "output format: table, json, ndjson, raw or csv, depending on the command ($"+config.EnvOutput+")")
	refuseEmpty(f, "context", "omit --context to use the current context")
	e.completeFlags(root)
}

// setDefaults is for verbs that do not say otherwise: they need a cluster and take no argument,
// and the shell offers no files.
func setDefaults(below *cobra.Command) {
	for _, cmd := range below.Commands() {
		setDefaults(cmd)
		setNeed(cmd, required)
		if cmd.Runnable() && cmd.Args == nil {
			cmd.Args = arguments()
		}
		if cmd.ValidArgsFunction == nil && cmd.ValidArgs == nil && !cmd.HasSubCommands() {
			cmd.ValidArgsFunction = cobra.NoFileCompletions
		}
	}
}

// offline marks a command, and all below it, as working without the endpoints of a cluster.
func offline(cmd *cobra.Command) *cobra.Command {
	setNeed(cmd, never)
	for _, below := range cmd.Commands() {
		offline(below)
	}
	return cmd
}

// setNeed sets needsTarget, unless the command has it already.
func setNeed(cmd *cobra.Command, need string) {
	if cmd.Annotations == nil {
		cmd.Annotations = map[string]string{}
	}
	cmd.Annotations[needsTarget] = cmp.Or(cmd.Annotations[needsTarget], need)
}

// completeFiles is for verbs whose argument is a file.
func completeFiles(*cobra.Command, []string, string) ([]string, cobra.ShellCompDirective) {
	return nil, cobra.ShellCompDirectiveDefault
}

// prepare resolves the settings before a verb runs.
func (e *Env) prepare(cmd *cobra.Command, _ []string) error {
	if err := checkEmpty(cmd); err != nil {
		return err
	}
	if err := cmd.ValidateRequiredFlags(); err != nil {
		return usageErrorf("usage: "+cmd.UseLine(), "%w", err)
	}
	flags := config.Flags{Endpoints: e.flags.endpoints, Context: e.flags.context, TLSCA: e.flags.tlsCA, Certs: e.flags.certs, TokenFile: e.flags.tokenFile}
	if cmd.Flags().Changed("timeout") {
		flags.Timeout = &e.flags.timeout
	}
	if cmd.Flags().Changed("output") {
		flags.Output = &e.flags.output
	}
	settings, err := config.Resolve(flags, e.getenv)
	e.timeout, e.timeoutGiven, e.out.format = settings.Timeout, settings.TimeoutGiven, settings.Output
	var targetErr error
	if want := cmd.Annotations[needsTarget]; want == required || want == optional {
		if cmd.Flags().Changed("endpoints") && len(flags.Endpoints) == 0 {
			// As if it was not there, it would lead to some other cluster.
			return usageErrorf("kvctl help environment explains where settings come from", "--endpoints is empty")
		}
		targetErr = e.resolveTarget(flags)
		e.cluster.StatusTimeout = e.timeout
		e.warnEmptyCredentials(cmd)
		if want == optional && targetErr != nil {
			e.out.note("warning: %v", targetErr)
			targetErr = nil
		}
	}
	if err := errors.Join(err, targetErr); err != nil {
		return usageErrorf("kvctl help environment explains where settings come from", "%w", err)
	}
	return e.checkOutput(cmd, settings.OutputGiven)
}

func (e *Env) resolveTarget(flags config.Flags) error {
	if dir := cmp.Or(flags.Certs, e.getenv(config.EnvCerts)); dir != "" {
		var err error
		if flags.Known, err = certs.Endpoints(dir); err != nil {
			return err
		}
	}
	file := &config.File{}
	// A context file that is damaged or has no place matters only to those who
	// did not name their endpoints.
	named := len(flags.Endpoints) > 0 || e.getenv(config.EnvEndpoints) != "" ||
		len(flags.Known) > 0 && (flags.Certs != "" || e.getenv(config.EnvContext) == "")
	if !named || flags.Context != "" && len(flags.Endpoints) == 0 {
		path, err := config.Path(e.getenv)
		if err == nil {
			if file, err = config.Load(path); err != nil {
				return err
			}
			if _, err := os.Stat(path); errors.Is(err, fs.ErrNotExist) && e.getenv(config.EnvConfig) != "" {
				// Whoever names a file does not mean the defaults.
				return fmt.Errorf("%s: context file %s does not exist; kvctl local up creates it", config.EnvConfig, path)
			}
		} else if flags.Context != "" || e.getenv(config.EnvContext) != "" {
			return err
		}
	}
	var err error
	if e.cluster.Target, err = config.ResolveTarget(flags, e.getenv, file); err != nil {
		return err
	}
	if e.cluster.Target.LocalDir != "" && !e.cluster.Target.TLS() {
		c, err := local.At(e.cluster.Target.LocalDir)
		if err != nil {
			return err
		}
		e.cluster.Target.Certs = c.Certs()
	}
	return e.loadCredentials()
}

// checkOutput refuses a -o that the verb does not have. From the environment it
// is a wish for all verbs, and those that cannot follow print a table.
func (e *Env) checkOutput(cmd *cobra.Command, fromFlag bool) error {
	known := "table json"
	if own, has := cmd.Annotations[outputs]; has {
		known = own
	}
	if slices.Contains(strings.Fields(known), e.out.format) {
		return nil
	}
	if fromFlag {
		return usageErrorf("", "%s does not support -o %s; supported formats: %s",
			cmd.CommandPath(), e.out.format, strings.ReplaceAll(known, " ", ", "))
	}
	e.out.format = config.DefaultOutput
	return nil
}

func flagError(cmd *cobra.Command, err error) error {
	if bad, is := errors.AsType[*pflag.InvalidValueError](err); is {
		return usageErrorf(cmd.CommandPath()+" --help explains the flags", "--%s: %q is not %s",
			bad.GetFlag().Name, bad.GetValue(), flagKind(bad.GetFlag().Value.Type()))
	}
	hint := cmp.Or(flagHint(cmd, err), cmd.CommandPath()+" --help lists the flags; put -- before an argument that starts with -")
	return usageErrorf(hint, "%w", err)
}

// flagKind says in words what a flag takes.
func flagKind(name string) string {
	switch name {
	case "duration":
		return "a duration such as 10s"
	case "int", "int64":
		return "a whole number"
	case "uint32", "uint64":
		return "a non-negative whole number"
	case "database":
		return "a database from 0 to 15"
	case "float64":
		return "a number"
	case "bool":
		return "true or false"
	}
	return "a " + name
}

// parent gives a command verbs, and makes it say so when it is called without one or with
// one that does not exist.
func parent(cmd *cobra.Command, verbs ...*cobra.Command) *cobra.Command {
	cmd.AddCommand(verbs...)
	setNeed(cmd, never)
	cmd.Args = cobra.ArbitraryArgs
	cmd.DisableFlagsInUseLine = true
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		if len(args) == 0 {
			cmd.SetOut(cmd.ErrOrStderr())
			if err := cmd.Help(); err != nil {
				return err
			}
			return usageErrorf("", "%s needs a command", cmd.CommandPath())
		}
		return unknownVerb(cmd, args[0])
	}
	return cmd
}

// arguments wants exactly the named ones.
func arguments(names ...string) cobra.PositionalArgs {
	return func(cmd *cobra.Command, args []string) error {
		if len(args) == len(names) {
			return nil
		}
		return usageErrorf("usage: "+cmd.UseLine(), "%s takes %s, not %s", cmd.CommandPath(), wanted(names), countOf(len(args)))
	}
}

// atLeastOne wants one or more of the named ones.
func atLeastOne(name string) cobra.PositionalArgs {
	return func(cmd *cobra.Command, args []string) error {
		if len(args) > 0 {
			return nil
		}
		return usageErrorf("usage: "+cmd.UseLine(), "%s takes at least one %s", cmd.CommandPath(), name)
	}
}

func wanted(names []string) string {
	if len(names) == 0 {
		return "no arguments"
	}
	return strings.Join(names, " ")
}

func countOf(n int) string { return english.Plural(n, "argument", "") }

// keyCommands returns the commands that read and write keys.
func keyCommands(env *Env) []*cobra.Command {
	return []*cobra.Command{
		putCommand(env), getCommand(env), delCommand(env), addCommand(env), txnCommand(env),
		ttlCommand(env), expireCommand(env), persistCommand(env), registerCommand(env),
		scanCommand(env), lsCommand(env), countCommand(env), deleteRangeCommand(env),
		watchCommand(env), historyCommand(env),
	}
}
