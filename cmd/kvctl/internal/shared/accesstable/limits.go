package accesstable

import (
	"cmp"
	"strconv"
	"strings"

	"github.com/dustin/go-humanize"
	"github.com/spf13/cobra"
	"google.golang.org/protobuf/proto"

	adminv1 "github.com/ringfort/ringfort/api/admin/v1"
	"github.com/ringfort/ringfort/cmd/kvctl/internal/exit"
	"github.com/ringfort/ringfort/cmd/kvctl/internal/output"
	"github.com/ringfort/ringfort/internal/text/sizes"
)

// Limit is one of the --max flags of kvctl user set.
type Limit struct {
	Name, help string
	size       bool   // it is a number of bytes
	per        string // "/s" for a rate
	field      func(*adminv1.UserLimits) *uint64
}

// Limits lists the limits that a user can have.
var Limits = []Limit{
	{"connections", "`number` of open connections", false, "", func(l *adminv1.UserLimits) *uint64 { return &l.MaxConnections }},
	{"watches", "`number` of open watches", false, "", func(l *adminv1.UserLimits) *uint64 { return &l.MaxWatches }},
	{"rate", "`number` of requests per second", false, "/s", func(l *adminv1.UserLimits) *uint64 { return &l.MaxRate }},
	{"bandwidth", "`size` sent and received per second, such as 10MiB,", true, "/s", func(l *adminv1.UserLimits) *uint64 { return &l.MaxBandwidth }},
	{"memory", "`size` of client memory, such as 64MiB,", true, "", func(l *adminv1.UserLimits) *uint64 { return &l.MaxMemory }},
}

func (l Limit) flag() string { return "max-" + l.Name }

// Of returns the value of this limit, which is 0 if there is none.
func (l Limit) Of(limits *adminv1.UserLimits) uint64 {
	return *l.field(cmp.Or(limits, new(adminv1.UserLimits)))
}

// Format formats a value as one word.
func (l Limit) Format(n uint64) string {
	if l.size {
		return strings.ReplaceAll(humanize.IBytes(n), " ", "")
	}
	return strconv.FormatUint(n, 10)
}

func (l Limit) parse(text string) (uint64, error) {
	if text = strings.TrimSuffix(text, l.per); l.size {
		return sizes.Parse[uint64](text)
	}
	return strconv.ParseUint(text, 10, 64)
}

// AddLimitFlags defines a flag for each limit.
func AddLimitFlags(cmd *cobra.Command) {
	for _, l := range Limits {
		cmd.Flags().String(l.flag(), "", "maximum "+l.help+" on each node; 0 removes the limit")
	}
}

// LimitChanges has the values of the flags that were given, by the names of their limits.
type LimitChanges map[string]uint64

// ParseLimitFlags reads the flags of AddLimitFlags.
func ParseLimitFlags(cmd *cobra.Command) (LimitChanges, error) {
	changes := make(LimitChanges)
	for _, l := range Limits {
		if flag := cmd.Flags().Lookup(l.flag()); flag.Changed {
			n, err := l.parse(flag.Value.String())
			if err != nil {
				return nil, exit.Usagef("a number looks like 1000 and a size like 10MiB; 0 removes the limit", "--%s: %q is not a valid limit", l.flag(), flag.Value)
			}
			changes[l.Name] = n
		}
	}
	return changes, nil
}

// Apply changes the limits of a user.
func (c LimitChanges) Apply(user *adminv1.AccessUser) {
	user.Limits = cmp.Or(user.Limits, new(adminv1.UserLimits))
	for _, l := range Limits {
		if n, given := c[l.Name]; given {
			*l.field(user.Limits) = n
		}
	}
	if proto.Size(user.Limits) == 0 {
		user.Limits = nil
	}
}

// HasLimits reports whether a user has any limit.
func HasLimits(user *adminv1.AccessUser) bool { return user.GetLimits() != nil }

// LimitsText is one word, so that it can be a column of a table.
func LimitsText(limits *adminv1.UserLimits) string {
	var parts []string
	for _, l := range Limits {
		if n := l.Of(limits); n != 0 {
			parts = append(parts, l.Name+"="+l.Format(n)+l.per)
		}
	}
	return cmp.Or(strings.Join(parts, ","), "none")
}

// LimitsJSON formats all limits, including those that are not set.
func LimitsJSON(limits *adminv1.UserLimits) (o output.Object) {
	for _, l := range Limits {
		o = append(o, output.Member{"max_" + l.Name, l.Of(limits)})
	}
	return o
}
