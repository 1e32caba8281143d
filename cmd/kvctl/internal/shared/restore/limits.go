package restore

import (
	"context"
	"fmt"
	"math"
	"strconv"
	"strings"

	adminv1 "github.com/ringfort/ringfort/api/admin/v1"
	"github.com/ringfort/ringfort/cluster/backup"
	"github.com/ringfort/ringfort/cluster/backup/restores"
	"github.com/ringfort/ringfort/cmd/kvctl/internal/cmdenv"
	"github.com/ringfort/ringfort/cmd/kvctl/internal/exit"
	"github.com/ringfort/ringfort/cmd/kvctl/internal/shared/backups"
	"github.com/ringfort/ringfort/cmd/kvctl/internal/shared/clusterops"
	"github.com/ringfort/ringfort/internal/collection"
)

// sizeLimit is max-key-bytes or max-value-bytes in the target of a restore.
type sizeLimit struct {
	Name     string `json:"name"`
	Stored   string `json:"stored"` // the cluster setting, or empty
	Lowest   int    `json:"lowest"` // among the nodes
	Required int    `json:"required"`
	Saved    string `json:"saved"` // the backup's setting, or empty
}

// raised returns the limit for the duration of a restore. The value that the restore would set in the
// end is preferred.
func (l sizeLimit) raised() int {
	if saved, err := strconv.Atoi(l.Saved); err == nil && l.Stored == "" {
		return max(saved, l.Required)
	}
	return l.Required
}

func sizeLimitOf(s *adminv1.Setting) sizeLimit {
	l := sizeLimit{Name: s.GetName(), Stored: s.GetClusterValue(), Lowest: math.MaxInt}
	for _, n := range s.GetNodes() {
		if value, err := strconv.Atoi(n.GetValue()); err == nil {
			l.Lowest = min(l.Lowest, value)
		}
	}
	return l
}

// exceededLimits returns the cluster's size limits that are too low for the selected keys. It returns none
// if the user or the cluster cannot list settings, which must not prevent a restore.
func exceededLimits(ctx context.Context, env *cmdenv.Env, source *Source, only restores.Selection) (exceeded []sizeLimit, err error) {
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
	limits, rules := backup.Sizes{Key: key.Lowest, Value: value.Lowest}, collection.NewestRules
	bar := env.Out.NewBar("checking", -1, true)
	required, err := restores.RequiredLimits(ctx, source.Past, source.storage, source.keys, only, limits, rules, bar.Add)
	bar.Finish()
	if err != nil {
		return nil, backups.ExplainDamage(err)
	}
	key.Required, value.Required = required.Key, required.Value
	for _, l := range []sizeLimit{key, value} {
		if l.Required > l.Lowest {
			l.Saved = source.Past.Settings[l.Name]
			exceeded = append(exceeded, l)
		}
	}
	return exceeded, nil
}

// limitsToRaise is exceededLimits for a full restore.
func limitsToRaise(ctx context.Context, env *cmdenv.Env, source *Source, f Flags) ([]sizeLimit, error) {
	if f.lostShard { // they were checked before the shard was recreated
		return nil, nil
	}
	exceeded, err := exceededLimits(ctx, env, source, restores.Selection{})
	if len(exceeded) > 0 && f.noSettings {
		return nil, errLimitsTooLow(exceeded)
	}
	return exceeded, err
}

// requireLimits checks the size limits of a live cluster. Raising them would also affect its applications.
func requireLimits(ctx context.Context, env *cmdenv.Env, source *Source, only restores.Selection) error {
	exceeded, err := exceededLimits(ctx, env, source, only)
	if len(exceeded) == 0 {
		return err
	}
	if l := exceeded[0]; l.Name == "max-key-bytes" && only.Into != nil && len(only.Into.Prefix) > len(only.Prefix) {
		return exit.Usagef("choose a shorter --into-prefix, use --into-database, or raise the limit with kvctl settings set",
			"nothing was written: %s is %d, but the longest new name needs %d", l.Name, l.Lowest, l.Required)
	}
	return errLimitsTooLow(exceeded)
}

// errLimitsTooLow refuses a restore that may not raise the limits itself.
func errLimitsTooLow(exceeded []sizeLimit) error {
	var problems, commands []string
	for _, l := range exceeded {
		problems = append(problems, fmt.Sprintf("%s is %d, but the data needs %d", l.Name, l.Lowest, l.Required))
		commands = append(commands, fmt.Sprintf("kvctl settings set %s %d", l.Name, l.Required))
	}
	return &exit.Error{
		Code: exit.Usage, Err: fmt.Errorf("nothing was written: %s", strings.Join(problems, "; ")),
		Hint: "run " + strings.Join(commands, " and ") + ", and retry; a limit can be lowered again afterwards",
	}
}

// raiseLimit raises one of the exceeded limits.
func raiseLimit(ctx context.Context, env *cmdenv.Env, l sizeLimit, exceeded []sizeLimit) error {
	set, err := clusterops.StoreSetting(ctx, env, &adminv1.SetSettingRequest{Name: l.Name, Value: strconv.Itoa(l.raised())})
	if settingRefused(ctx, err) {
		env.Out.Note("could not raise %s: %v", l.Name, err)
		return errLimitsTooLow(exceeded)
	} else if err != nil {
		return fmt.Errorf("raise %s: %w", l.Name, err)
	}
	if sizeLimitOf(set.GetSetting()).Lowest < l.Required { // clusterops.StoreSetting has named the node that ignores it
		return errLimitsTooLow(exceeded)
	}
	env.Out.Note("raised %s from %d to %d until the keys are written; applications that write data of this size need it too",
		l.Name, l.Lowest, l.raised())
	return nil
}

// ensureLimits raises those limits of a restore that no other process has raised. Its end puts them back.
func ensureLimits(ctx context.Context, env *cmdenv.Env, exceeded []sizeLimit) error {
	for _, l := range exceeded {
		report, err := clusterops.ListSettings(ctx, env, l.Name)
		if err == nil && sizeLimitOf(report.GetSettings()[0]).Lowest < l.Required {
			err = raiseLimit(ctx, env, l, exceeded)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// putLimitsBack undoes ensureLimits. A user who may not do that gets a warning, because a retry would not help.
func putLimitsBack(ctx context.Context, env *cmdenv.Env, raised []sizeLimit) error {
	for _, l := range raised {
		err := putLimitBack(ctx, env, l)
		if settingRefused(ctx, err) {
			env.Out.Note("warning: %v", err)
		} else if err != nil {
			return err
		}
	}
	return nil
}

func putLimitBack(ctx context.Context, env *cmdenv.Env, l sizeLimit) error {
	if _, err := clusterops.StoreSetting(ctx, env, &adminv1.SetSettingRequest{Name: l.Name, Value: l.Stored, Remove: l.Stored == ""}); err != nil {
		return fmt.Errorf("%s is still %d instead of %d: %w", l.Name, l.raised(), l.Lowest, err)
	}
	return nil
}
