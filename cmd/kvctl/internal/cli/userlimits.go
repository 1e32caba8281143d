package cli

import (
	"cmp"
	"context"
	"errors"
	"strconv"
	"strings"

	"github.com/dustin/go-humanize"
	"github.com/spf13/cobra"
	"google.golang.org/protobuf/proto"

	adminv1 "github.com/ringfort/ringfort/api/admin/v1"
	"github.com/ringfort/ringfort/cmd/kvctl/internal/admin"
	"github.com/ringfort/ringfort/cmd/kvctl/internal/exit"
	"github.com/ringfort/ringfort/cmd/kvctl/internal/output"
	"github.com/ringfort/ringfort/internal/feature"
)

// userLimit is one of the --max flags of kvctl user set.
type userLimit struct {
	name, help string
	size       bool   // it is a number of bytes
	per        string // "/s" for a rate
	field      func(*adminv1.UserLimits) *uint64
}

var userLimits = []userLimit{
	{"connections", "`number` of open connections", false, "", func(l *adminv1.UserLimits) *uint64 { return &l.MaxConnections }},
	{"watches", "`number` of open watches", false, "", func(l *adminv1.UserLimits) *uint64 { return &l.MaxWatches }},
	{"rate", "`number` of requests per second", false, "/s", func(l *adminv1.UserLimits) *uint64 { return &l.MaxRate }},
	{"bandwidth", "`size` sent and received per second, such as 10MiB,", true, "/s", func(l *adminv1.UserLimits) *uint64 { return &l.MaxBandwidth }},
	{"memory", "`size` of client memory, such as 64MiB,", true, "", func(l *adminv1.UserLimits) *uint64 { return &l.MaxMemory }},
}

func (l userLimit) flag() string { return "max-" + l.name }

func (l userLimit) of(limits *adminv1.UserLimits) uint64 {
	return *l.field(cmp.Or(limits, new(adminv1.UserLimits)))
}

func (l userLimit) format(n uint64) string {
	if l.size {
		return strings.ReplaceAll(humanize.IBytes(n), " ", "")
	}
	return strconv.FormatUint(n, 10)
}

func (l userLimit) parse(text string) (uint64, error) {
	if text = strings.TrimSuffix(text, l.per); l.size {
		return humanize.ParseBytes(text)
	}
	return strconv.ParseUint(text, 10, 64)
}

func addLimitFlags(cmd *cobra.Command) {
	for _, l := range userLimits {
		cmd.Flags().String(l.flag(), "", "maximum "+l.help+" on each node; 0 removes the limit")
	}
}

// limitChanges has the values of the flags that were given, by the names of their limits.
type limitChanges map[string]uint64

func parseLimitFlags(cmd *cobra.Command) (limitChanges, error) {
	changes := make(limitChanges)
	for _, l := range userLimits {
		if flag := cmd.Flags().Lookup(l.flag()); flag.Changed {
			n, err := l.parse(flag.Value.String())
			if err != nil {
				return nil, exit.Usagef("a number looks like 1000 and a size like 10MiB; 0 removes the limit", "--%s: %q is not a valid limit", l.flag(), flag.Value)
			}
			changes[l.name] = n
		}
	}
	return changes, nil
}

func (c limitChanges) apply(user *adminv1.AccessUser) {
	user.Limits = cmp.Or(user.Limits, new(adminv1.UserLimits))
	for _, l := range userLimits {
		if n, given := c[l.name]; given {
			*l.field(user.Limits) = n
		}
	}
	if proto.Size(user.Limits) == 0 {
		user.Limits = nil
	}
}

var errLimitsLevel = &exit.Error{Code: exit.Conflict, Err: errors.New(feature.UserLimits.Requirement())}

// checkLimitsLevel is needed because a node of an older release would store limits without enforcing them.
func checkLimitsLevel(ctx context.Context, cluster *admin.Cluster) error {
	return requireFeature(ctx, cluster, feature.UserLimits, errLimitsLevel)
}

// requireFeature returns refusal if the cluster version is lower than level.
func requireFeature(ctx context.Context, cluster *admin.Cluster, f feature.Feature, refusal error) error {
	status, err := cluster.StatusUnless(ctx, admin.HasSystemLeader)
	if err == nil && !f.EnabledAt(int(status.Level)) {
		return refusal
	}
	return err
}

func hasLimits(user *adminv1.AccessUser) bool { return user.GetLimits() != nil }

// limitsText is one word, so that it can be a column of a table.
func limitsText(limits *adminv1.UserLimits) string {
	var parts []string
	for _, l := range userLimits {
		if n := l.of(limits); n != 0 {
			parts = append(parts, l.name+"="+l.format(n)+l.per)
		}
	}
	return cmp.Or(strings.Join(parts, ","), "none")
}

func limitsJSON(limits *adminv1.UserLimits) (o output.Object) {
	for _, l := range userLimits {
		o = append(o, output.Member{"max_" + l.name, l.of(limits)})
	}
	return o
}
