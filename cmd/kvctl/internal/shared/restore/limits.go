package restore

import (
	"context"
	"errors"
	"fmt"
	"math"
	"strconv"
	"strings"

	adminv1 "github.com/ringfort/ringfort/api/admin/v1"
	"github.com/ringfort/ringfort/cluster/backup"
	"github.com/ringfort/ringfort/cmd/kvctl/internal/admin"
	"github.com/ringfort/ringfort/cmd/kvctl/internal/cmdenv"
	"github.com/ringfort/ringfort/cmd/kvctl/internal/exit"
	"github.com/ringfort/ringfort/cmd/kvctl/internal/shared/backups"
	"github.com/ringfort/ringfort/cmd/kvctl/internal/shared/clusterops"
	"github.com/ringfort/ringfort/internal/collection"
)

// sizeLimit is max-key-bytes or max-value-bytes in the target of a restore.
type sizeLimit struct {
	name     string
	stored   string // the cluster setting, or empty
	lowest   int    // among the nodes
	required int
	saved    string // the backup's setting, or empty
}

// raised returns the limit for the duration of a restore. It stays if kvctl is killed, and a retry takes
// it for the operator's choice, so the value that the restore would set in the end is preferred.
func (l sizeLimit) raised() int {
	if saved, err := strconv.Atoi(l.saved); err == nil && l.stored == "" {
		return max(saved, l.required)
	}
	return l.required
}

func sizeLimitOf(s *adminv1.Setting) sizeLimit {
	l := sizeLimit{name: s.GetName(), stored: s.GetClusterValue(), lowest: math.MaxInt}
	for _, n := range s.GetNodes() {
		if value, err := strconv.Atoi(n.GetValue()); err == nil {
			l.lowest = min(l.lowest, value)
		}
	}
	return l
}

// exceededLimits returns the cluster's size limits that are too low for the selected keys. It returns none
// if the user or the cluster cannot list settings, which must not prevent a restore.
func exceededLimits(ctx context.Context, env *cmdenv.Env, source *Source, only backup.Selection) (exceeded []sizeLimit, err error) {
	var key, value sizeLimit
	report, err := clusterops.ListSettings(ctx, env, "")
	if settingRefused(ctx, err) {
		env.Out.Note("the sizes of keys and values cannot be checked in advance: %v", err)
		return nil, nil
	} else if err != nil {
		return nil, err
	}
	for _, s := range report.GetSettings() {
		switch s.GetName() {
		case "max-key-bytes":
			key = sizeLimitOf(s)
		case "max-value-bytes":
			value = sizeLimitOf(s)
		}
	}
	status, err := env.Cluster.StatusUnless(ctx, admin.HasSystemLeader)
	if err != nil {
		return nil, err
	}
	limits, rules := backup.Sizes{Key: key.lowest, Value: value.lowest}, collection.RulesAt(int(status.Level))
	bar := env.Out.NewBar("checking", -1, true)
	required, err := source.Past.RequiredLimits(ctx, source.storage, source.keys, only, limits, rules, bar.Add)
	bar.Finish()
	if err != nil {
		return nil, backups.ExplainDamage(err)
	}
	key.required, value.required = required.Key, required.Value
	for _, l := range []sizeLimit{key, value} {
		if l.required > l.lowest {
			l.saved = source.Past.Settings[l.name]
			exceeded = append(exceeded, l)
		}
	}
	return exceeded, nil
}

// RequireLimits checks the size limits of a live cluster. Raising them would also affect its applications.
func RequireLimits(ctx context.Context, env *cmdenv.Env, source *Source, only backup.Selection) error {
	exceeded, err := exceededLimits(ctx, env, source, only)
	if len(exceeded) == 0 {
		return err
	}
	if l := exceeded[0]; l.name == "max-key-bytes" && only.Into != nil && len(only.Into.Prefix) > len(only.Prefix) {
		return exit.Usagef("choose a shorter --into-prefix, use --into-database, or raise the limit with kvctl settings set",
			"nothing was written: %s is %d, but the longest new name needs %d", l.name, l.lowest, l.required)
	}
	return errLimitsTooLow(exceeded)
}

// errLimitsTooLow refuses a restore that may not raise the limits itself.
func errLimitsTooLow(exceeded []sizeLimit) error {
	var problems, commands []string
	for _, l := range exceeded {
		problems = append(problems, fmt.Sprintf("%s is %d, but the data needs %d", l.name, l.lowest, l.required))
		commands = append(commands, fmt.Sprintf("kvctl settings set %s %d", l.name, l.required))
	}
	return &exit.Error{
		Code: exit.Usage, Err: fmt.Errorf("nothing was written: %s", strings.Join(problems, "; ")),
		Hint: "run " + strings.Join(commands, " and ") + ", and retry; a limit can be lowered again afterwards",
	}
}

// withRaisedLimits raises the limits while write runs, and puts them back even after an interruption.
func withRaisedLimits(ctx context.Context, env *cmdenv.Env, exceeded []sizeLimit, write func() error) (err error) {
	for _, l := range exceeded {
		set, failure := clusterops.StoreSetting(ctx, env, &adminv1.SetSettingRequest{Name: l.name, Value: strconv.Itoa(l.raised())})
		if settingRefused(ctx, failure) {
			env.Out.Note("could not raise %s: %v", l.name, failure)
			return errLimitsTooLow(exceeded)
		} else if failure != nil {
			return fmt.Errorf("raise %s: %w", l.name, failure)
		}
		defer func() { err = errors.Join(err, putLimitBack(context.WithoutCancel(ctx), env, l)) }()
		if sizeLimitOf(set.GetSetting()).lowest < l.required { // clusterops.StoreSetting has named the node that ignores it
			return errLimitsTooLow(exceeded)
		}
		env.Out.Note("raised %s from %d to %d until the keys are written; applications that write data of this size need it too",
			l.name, l.lowest, l.raised())
	}
	return write()
}

func putLimitBack(ctx context.Context, env *cmdenv.Env, l sizeLimit) error {
	if _, err := clusterops.StoreSetting(ctx, env, &adminv1.SetSettingRequest{Name: l.name, Value: l.stored, Remove: l.stored == ""}); err != nil {
		return fmt.Errorf("%s is still %d instead of %d: %w", l.name, l.raised(), l.lowest, err)
	}
	return nil
}
